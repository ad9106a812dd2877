import { beforeAll, expect, it } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { PREPARED_UNTIL } from "../../../../src/core/store/entry.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { recordKeyOf } from "../../../../src/core/store/write-intents.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function entry(key: string, over: Partial<Entry> = {}): Entry {
  const plain = { version: 1, origin: 1, expiresAt: 0, format: 2, value: new Uint8Array(100) } as const;
  return { key, ...plain, opClient: 0, opSeq: 0, opAttempt: 1, ...over };
}

it("SegmentStore never evicts locks, prepared values or transaction records, and count omits the records", () => {
  const store = new SegmentStore({ bytesMax: 256 * 1024 }, hashes);
  const lock = withMetadata(new Uint8Array(10), 2, {
    staleMs: 0,
    loadMs: 0,
    tags: [],
    isEvictionExempt: true,
  });
  const bound = [
    entry("lock", { value: lock, format: 0 }),
    entry("prepared", { expiresAt: PREPARED_UNTIL }),
    entry(recordKeyOf("t")),
  ];
  const put = (each: Entry) => store.merge(slotOfKey(each.key), each, 1);
  for (const each of bound) put(each);
  const counted = bound.map(({ key }) => store.count(slotOfKey(key)));

  for (let index = 0; index < 20_000; index++) put(entry(`k${index}`));

  expect(counted).toEqual([1, 1, 0]);
  expect(store.stats().evictionsTotal).toBeGreaterThan(10_000);
  for (const { key, value } of bound) expect(store.peek(slotOfKey(key), key)?.value).toEqual(value);
});
