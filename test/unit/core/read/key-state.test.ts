import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { stampOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { copyStateOf, decisiveCopyOf } from "../../../../src/core/read/key-state.ts";
import { FOUND_NOTHING } from "../../../../src/core/store/entry.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import type { MergeOptions } from "../../../../src/core/store/store.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";

const hashes = await loadHashes();
const NOW_MS = 1_800_000_000_000;
const SLOT = slotOfKey("k");
const version = stampOf(NOW_MS);

function storeWith(parts: Partial<Entry>, options?: MergeOptions): SegmentStore {
  const store = new SegmentStore({ bytesMax: 1_000_000 }, hashes);
  const writer = { origin: 9, opClient: 7, opSeq: 1, opAttempt: 1 };
  const entry = {
    key: "k",
    version,
    expiresAt: 0,
    format: 0,
    value: undefined,
    ...writer,
    ...parts,
  } as const;
  store.merge(SLOT, entry, NOW_MS, options);
  return store;
}

const stateIn = (store: SegmentStore, wallMs = NOW_MS) =>
  copyStateOf("k", { store, wallMs, isLoading: false, textOf: String });

test("copyStateOf says when a value expired, before and after the sweep has made it a tombstone", () => {
  const store = storeWith({ value: Uint8Array.of(1), expiresAt: NOW_MS + 5 });
  const expired = { state: "expired", version, since: NOW_MS + 5 };
  expect(stateIn(store, NOW_MS + 5)).toEqual(expired);

  for (let turn = 0; turn < 10; turn++) store.sweep(NOW_MS + 60_000 + 1_000 * turn, 10_000);

  expect(store.stats().tombstones).toBe(1);
  expect(stateIn(store, NOW_MS + 70_000)).toEqual(expired);
});

test("copyStateOf still says deleted after a near cache has reported reads of the key", () => {
  const store = storeWith({});

  store.reportNextReads();
  store.countRead(SLOT, store.hashOf("k"));
  store.reportNextRead(SLOT, store.hashOf("k"));

  expect(stateIn(store)).toEqual({ state: "deleted", version, since: NOW_MS });
});

test.each([
  ["was copied from another replica", storeWith({}, { cold: true })],
  ["replaced no value", storeWith({ format: FOUND_NOTHING })],
])("copyStateOf names no cause for a tombstone that %s", (_, store) => {
  expect(stateIn(store)).toEqual({ state: "unknown", version });
});

test("decisiveCopyOf takes the newest version, from the replica that knows most about it", () => {
  const copies = [
    { state: "unknown" },
    { state: "deleted", version: 1 },
    { state: "unknown", version: 2 },
    { state: "expired", version: 2 },
  ] as const;

  expect(decisiveCopyOf(copies)).toBe(copies[3]);
});
