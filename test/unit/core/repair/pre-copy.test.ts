import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { CopySourceCandidates } from "../../../../src/core/repair/copy-source-candidates.ts";
import { PreCopy } from "../../../../src/core/repair/pre-copy.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, version } from "../fixture.ts";

test("PreCopy.written keeps a key that was read while keys that are never read overflow the store", async () => {
  const hashes = await loadHashes();
  const node = makeFixture(hashes);
  const store = new SegmentStore({ bytesMax: 256 * 1024, segmentBytes: 4096 }, hashes);
  const callbacks = { load: () => "idle" as const, isDead: () => false, lags: () => {}, copied: () => {} };
  const noSources = { of: () => [] } as unknown as CopySourceCandidates;
  const preCopy = new PreCopy({ ...node, ...callbacks, store }, noSources);
  const write = (key: string, ms: number) =>
    preCopy.written(entry({ key, version: version(ms), value: new Uint8Array(1_000) }), at(ms));
  const has = (key: string) => store.head(slotOfKey(key), key) !== undefined;
  preCopy.begin(node.ring, at(0));
  write("hot", 0);
  store.countUse(slotOfKey("hot"), store.hashOf("hot"));

  for (let ms = 1; ms <= 2_000; ms++) write(`unread-${ms}`, ms);

  expect([has("hot"), has("unread-1")]).toEqual([true, false]);
});
