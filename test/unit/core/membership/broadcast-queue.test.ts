import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { BroadcastQueue, transmitsMax } from "../../../../src/core/membership/broadcast-queue.ts";
import { recordOf } from "./records.ts";

const put = (queue: BroadcastQueue, id: string, incarnation = 0) =>
  queue.put({ record: recordOf(id, { incarnation }), accuser: "" });
const ids = (updates: readonly { record: { id: string } }[]) => updates.map(({ record }) => record.id);

describe("transmitsMax", () => {
  test.each([
    [1, 4],
    [5, 4],
    [9, 4],
    [10, 8],
    [99, 8],
    [100, 12],
  ])("transmitsMax for %i members is %i at multiplier 4", (members, expected) => {
    expect(transmitsMax(members, 4)).toBe(expected);
  });
});

describe("BroadcastQueue", () => {
  test("BroadcastQueue drops an update once it was sent often enough", () => {
    const queue = new BroadcastQueue();
    put(queue, "a");

    expect(queue.take(10, 2)).toHaveLength(1);
    expect(queue.take(10, 2)).toHaveLength(1);
    expect(queue.take(10, 2)).toHaveLength(0);
    expect(queue.size).toBe(0);
  });

  test("BroadcastQueue keeps only the newest update of a member, and counts it afresh", () => {
    const queue = new BroadcastQueue();
    put(queue, "a", 1);
    queue.take(10, 2);
    put(queue, "a", 2);

    expect(queue.size).toBe(1);
    expect(queue.take(10, 2)[0]?.record.incarnation).toBe(2);
    expect(queue.take(10, 2)).toHaveLength(1);
  });

  test("BroadcastQueue orders updates by fewest transmissions, then newest first", () => {
    const queue = new BroadcastQueue();
    put(queue, "old");
    queue.take(1, 9);
    put(queue, "b");
    put(queue, "c");

    expect(ids(queue.take(3, 9))).toEqual(["c", "b", "old"]);
  });

  test("BroadcastQueue takes no more than asked for and skips the excepted member", () => {
    const queue = new BroadcastQueue();
    for (const id of ["a", "b", "c"]) put(queue, id);

    expect(ids(queue.take(1, 9, "c" as MemberId))).toEqual(["b"]);
    expect(ids(queue.take(9, 9, "c" as MemberId))).toEqual(["a", "b"]);
  });
});
