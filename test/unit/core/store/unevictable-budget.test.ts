import { beforeAll, describe, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { asPinned } from "../../../../src/core/shared/entry-metadata.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import type { MergeOptions } from "../../../../src/core/store/store.ts";
import { recordKeyOf } from "../../../../src/core/store/write-intents.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, version } from "../fixture.ts";

const BYTES_MAX = 2 ** 20;

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function put(store: SegmentStore, fields: Partial<Entry> & { key: string }, options?: MergeOptions): boolean {
  return store.merge(slotOfKey(fields.key), entry(fields), 0, options).status === "stored";
}

describe.each([220, 5_000])("SegmentStore, with pinned values of %i bytes,", (size) => {
  const pinned = asPinned({ format: 2, value: new Uint8Array(size) });

  /** A store whose snapshot has left it fewer segments than a write needs. */
  function overfull(): { store: SegmentStore; count: number } {
    const store = new SegmentStore({ bytesMax: BYTES_MAX }, hashes);
    let count = 0;
    while (store.stats().pinnedBytes! < 0.98 * BYTES_MAX)
      expect(put(store, { key: `k${count++}`, ...pinned }, { isRestored: true })).toBe(true);
    return { store, count };
  }

  test("refuses copies and hints before they have taken its whole memory", () => {
    const store = new SegmentStore({ bytesMax: BYTES_MAX }, hashes);

    for (let count = 0; put(store, { key: `{${count % 99}}${count}`, ...pinned }, { cold: true }); ) count++;

    expect(store.unevictableUsage().bytes / BYTES_MAX).toBeCloseTo(0.88, 1);
    expect(store.reserve(BYTES_MAX / 8)).toBe(false);
    expect(put(store, { key: "plain" })).toBe(true);
  });

  test("stores a commit record and updates, but no new pinned entry, when its snapshot has overdrawn it", () => {
    const { store, count } = overfull();

    expect(put(store, { key: "new", ...pinned })).toBe(false);
    expect(put(store, { key: recordKeyOf("1") })).toBe(true);
    for (let index = 0; index < count; index += 10)
      expect(put(store, { key: `k${index}`, ...pinned, version: version(9_000) })).toBe(true);
    expect(store.stats().bytes).toBeLessThanOrEqual(1.25 * BYTES_MAX);
  });

  test("returns to its memory limit when the entries that overdrew it are deleted", () => {
    const { store, count } = overfull();

    for (let index = 0; index < count; index += 2)
      put(store, { key: `k${index}`, value: undefined, version: version(9_000) });
    for (let index = 0; index < 500; index++) {
      put(store, { key: `plain${index}`, value: new Uint8Array(3_000), version: version(10_000 + index) });
      store.sweep(0, 100);
    }

    expect(store.stats().bytes).toBeLessThanOrEqual(BYTES_MAX);
  });
});
