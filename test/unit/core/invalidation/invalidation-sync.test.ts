import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { Slot } from "../../../../src/base/ids.ts";
import {
  InvalidationSync,
  type InvalidationSyncParts,
} from "../../../../src/core/invalidation/invalidation-sync.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { TEST_HASHES, tombstone, value } from "../../../support/contract/store-contract.ts";

test("InvalidationSync.stored schedules anti-entropy only for a value that is older than a retired rule", () => {
  const store = new SegmentStore({ bytesMax: 100_000 }, TEST_HASHES);
  store.invalidate({ tags: [], prefixes: [], taggedVersion: 0, retiredVersion: 10 });
  const flagged: Slot[] = [];
  const slots = { flagForRepair: (slot: Slot) => flagged.push(slot) };
  const sync = new InvalidationSync({ store, slots } as unknown as InvalidationSyncParts);

  for (const entry of [value("late", 10), value("new", 11), tombstone("deleted", 10)]) sync.stored(entry);

  expect(flagged).toEqual([slotOfKey("late")]);
});
