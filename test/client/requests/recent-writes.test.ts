import { describe, expect, test } from "vitest";
import { RECENT_WRITE_MS, RecentWrites } from "../../../src/client/requests/recent-writes.ts";

const remove = (key: string) => ({ kind: "write", key, change: { type: "delete" } }) as const;

function tracking(): RecentWrites {
  const writes = new RecentWrites();
  writes.includes("any", 0);
  return writes;
}

describe("RecentWrites", () => {
  test("includes a key until a second after its last write has ended, and no other key", () => {
    const writes = tracking();
    writes.started(1, remove("a"), 60_000);
    writes.started(2, remove("a"), 60_000);
    writes.ended(1, 10);

    expect([writes.includes("a", 5_000), writes.includes("b", 5_000)]).toEqual([true, false]);
    writes.ended(2, 5_000);
    expect(writes.includes("a", 5_000 + RECENT_WRITE_MS - 1)).toBe(true);
    expect(writes.includes("a", 5_000 + RECENT_WRITE_MS)).toBe(false);
  });

  test("includes every key of a transaction", () => {
    const writes = tracking();
    const items = [{ key: "a" }, { key: "b" }] as never;
    writes.started(1, { kind: "write", key: "record", change: { type: "commit", items } }, 1_000);

    expect(["a", "b", "c"].map((key) => writes.includes(key, 0))).toEqual([true, true, false]);
  });

  test("includes all keys after an invalidation", () => {
    const writes = tracking();
    writes.started(1, { kind: "invalidateAll", tags: [1], prefixes: [] }, 1_000);
    writes.ended(1, 10);

    expect([writes.includes("a", 20), writes.includes("a", 10 + RECENT_WRITE_MS)]).toEqual([true, false]);
  });

  test("includes all keys until the deadline of a write that began before the first nearest read", () => {
    const writes = new RecentWrites();
    writes.started(1, remove("a"), 1_000);
    expect(writes.includes("a", 1_000 + RECENT_WRITE_MS - 1)).toBe(true);

    writes.extended(3_000, 900);

    expect(writes.includes("a", 3_000 + RECENT_WRITE_MS - 1)).toBe(true);
    expect(writes.includes("a", 3_000 + RECENT_WRITE_MS)).toBe(false);
  });
});
