import { describe, expect, test } from "vitest";
import { RECENT_WRITE_MS, RecentWrites } from "../../../../../src/client/core/requests/recent-writes.ts";

const remove = (key: string) => ({ kind: "write", key, change: { type: "delete" } }) as const;

describe("RecentWrites", () => {
  test("includes a key until a second after its last write has ended, and no other key", () => {
    const writes = new RecentWrites();
    writes.started(1, remove("a"));
    writes.started(2, remove("a"));
    writes.ended(1, 10);

    expect([writes.includes("a", 5_000), writes.includes("b", 5_000)]).toEqual([true, false]);
    writes.ended(2, 5_000);
    expect(writes.includes("a", 5_000 + RECENT_WRITE_MS - 1)).toBe(true);
    expect(writes.includes("a", 5_000 + RECENT_WRITE_MS)).toBe(false);
  });

  test("includes every key of a transaction", () => {
    const writes = new RecentWrites();
    const items = [{ key: "a" }, { key: "b" }] as never;
    writes.started(1, { kind: "write", key: "record", change: { type: "commit", items } });

    expect(["a", "b", "c"].map((key) => writes.includes(key, 0))).toEqual([true, true, false]);
  });

  test("includes all keys after an invalidation", () => {
    const writes = new RecentWrites();
    writes.started(1, { kind: "invalidateAll", tags: [1], prefixes: [] });
    writes.ended(1, 10);

    expect([writes.includes("a", 20), writes.includes("a", 10 + RECENT_WRITE_MS)]).toEqual([true, false]);
  });
});
