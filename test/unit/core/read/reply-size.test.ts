import { describe, expect, test } from "vitest";
import type { ClusterView } from "../../../../src/core/cluster/cluster-view.ts";
import { ReplySize } from "../../../../src/core/read/reply-size.ts";
import type { Store } from "../../../../src/core/store/store.ts";

/** A node whose store holds values of these sizes, under the keys "0", "1" and so on. */
function sizesAt(stored: readonly number[], { isReplica }: { readonly isReplica: boolean }): ReplySize {
  const store = {
    hadLargeValues: stored.some((size) => size > 65_536),
    head: (_slot: number, key: string) => ({ size: stored[Number(key)] }),
    stats: () => ({ entries: stored.length, bytes: stored.reduce((sum, size) => sum + size, 0) }),
  };
  const view = { self: "a", ring: { isReplica: () => isReplica } };
  return new ReplySize(store as unknown as Store, view as unknown as ClusterView);
}

describe("ReplySize.expect", () => {
  test("returns the size of a replica's large copy, and 0 for a small or missing one", () => {
    const sizes = sizesAt([900_000, 100], { isReplica: true });
    sizes.note(500_000);

    expect(["0", "1", "2"].map((key) => sizes.expect(key))).toEqual([900_000, 0, 0]);
  });

  test("returns the mean size of the node's entries for a key of other nodes", () => {
    expect(sizesAt([900_000, 100_000], { isReplica: false }).expect("other")).toBe(500_000);
  });

  test("returns the size of a recent reply for a key of other nodes, until many small ones follow", () => {
    const sizes = sizesAt([100], { isReplica: false });
    expect(sizes.expect("other")).toBe(0);

    sizes.note(1_000_000);
    expect(sizes.expect("other")).toBe(1_000_000);
    for (let count = 0; count < 100; count++) sizes.note(100);

    expect(sizes.expect("other")).toBe(0);
  });
});
