// The store's side of retiring invalidation rules: no rule goes before it was applied to every entry.

import { expect, test } from "vitest";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { RULES_MAX } from "../../../../src/core/store/invalidation-table.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { prepareChange, settledEntry } from "../../../../src/core/store/write-intents.ts";
import { FrameBuffer } from "../../../../src/disk/snapshot-format.ts";
import { StoreEncoder } from "../../../../src/disk/store-encoder.ts";
import { SLOT, T0, TEST_HASHES, value } from "../../../support/contract/store-contract.ts";

const [NAMED, OTHER] = [1, 2];

function tagged(key: string, hash: number): Entry {
  const metadata = { staleMs: 0, loadMs: 0, tags: [{ hash, text: Uint8Array.of(hash) }] };
  return value(key, 5, { format: 0, value: withMetadata(new Uint8Array(20), 2, metadata) });
}

function storeWith(entries: readonly Entry[]): SegmentStore {
  const store = new SegmentStore({ bytesMax: 1_000_000 }, TEST_HASHES);
  for (const entry of entries) store.merge(SLOT, entry, T0);
  return store;
}

/** Invalidates the tag `NAMED`, and then `count` tags that no entry has. */
function invalidate(store: SegmentStore, { count = RULES_MAX, from = 100 } = {}): void {
  const others = Array.from({ length: count }, (_, index) => [from + index, from + index] as const);
  store.invalidate({ tags: [[NAMED, 10], ...others], prefixes: [], taggedVersion: 0 });
}

test("sweep leaves a tombstone that beats the value when it retires a rule, and keeps other entries", () => {
  const entries = [tagged("named", NAMED), tagged("other", OTHER)];
  const [store, unaware] = [storeWith(entries), storeWith(entries)];
  invalidate(store);

  store.sweep(T0, 1e6);
  for (const entry of store.entries(SLOT)) unaware.merge(SLOT, entry, T0);

  expect(store.invalidations.versionFor("named", 0, entries[0]!.value)).toBe(0);
  expect(entries.map(({ key }) => unaware.get(SLOT, key, T0))).toEqual([undefined, entries[1]]);
  expect(unaware.digest(SLOT)).toEqual(store.digest(SLOT));
});

test("sweep bounds the rules when they arrive faster than its budget lets it scan", () => {
  const store = storeWith(Array.from({ length: 5_000 }, (_, index) => tagged(`k${index}`, OTHER)));
  let sizeMax = 0;

  for (let from = 100; from < 200_000; from += 1_000) {
    invalidate(store, { count: 1_000, from });
    store.sweep(T0, 0);
    sizeMax = Math.max(sizeMax, store.invalidations.size);
  }

  expect(sizeMax).toBeLessThan(3 * RULES_MAX);
  expect(store.count(SLOT)).toBe(5_000);
});

test("sweep keeps the rule of an entry that eviction moves behind the scan", () => {
  const keys = Array.from({ length: 6_000 }, (_, index) => `k${index}`);
  const store = storeWith(keys.map((key) => tagged(key, NAMED)));
  for (const key of [...keys, ...keys, ...keys]) store.get(SLOT, key, T0);
  invalidate(store);

  for (let version = 20; store.invalidations.retiredTotal === 0; version++) {
    store.merge(SLOT, value(`new${version}`, version, { value: new Uint8Array(200) }), T0);
    if (version % 50 === 0) store.sweep(T0, 1);
  }

  expect(keys.filter((key) => store.get(SLOT, key, T0) !== undefined)).toEqual([]);
});

test("sweep keeps the rule of a value that a transaction has prepared", () => {
  const item = { ...tagged("k", NAMED), condition: "absent", ifVersion: 0, isRead: false } as const;
  const { format, value: bytes, expiresAt } = prepareChange(item, "record", T0);
  const intent = value("k", 5, { format, value: bytes, expiresAt });
  const store = storeWith([intent]);
  invalidate(store);

  store.sweep(T0, 1e6);
  store.merge(SLOT, settledEntry(intent, "committed"), T0);

  expect(store.invalidations.retiredTotal).toBeGreaterThan(0);
  expect(store.get(SLOT, "k", T0)).toBeUndefined();
});

test("StoreEncoder.rules includes a rule that was retired while the snapshot was written", () => {
  const store = storeWith([tagged("k", NAMED)]);
  invalidate(store);
  const encoder = new StoreEncoder(store, new FrameBuffer(1024));

  store.sweep(T0, 1e6);

  expect(encoder.rules()[0]?.tags[0]).toEqual([NAMED, 10]);
});
