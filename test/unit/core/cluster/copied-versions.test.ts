import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { COPIED_VERSIONS_MS, SCANNED_ENTRIES_MAX } from "../../../../src/core/cluster/copied-versions.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, SELF, version } from "../fixture.ts";

const hashes = await loadHashes();
const SLOT = slotOfKey("{k}");
const NOW = at(COPIED_VERSIONS_MS + 100);

/** Lists a slot whose keys `{k}0`, `{k}1` and so on were written at these times. */
function listing(times: number[]) {
  const { store, slots, ring } = makeFixture(hashes, ["a", "b", "c"]);
  for (const [index, ms] of times.entries())
    store.merge(SLOT, entry({ key: `{k}${index}`, version: version(ms) }), NOW.wallMs);
  slots.copiedVersions.add(SLOT, store, NOW);
  return { slots, ring, of: (index: number) => slots.copiedVersions.of(SLOT, `{k}${index}`) };
}

test("of returns a recent key's version, and 0 for an older or a missing key", () => {
  const { of } = listing([101, 100]);

  expect([0, 1, 2].map(of)).toEqual(
    [version(101), 0, 0].map((copiedVersion) => ({ sinceVersion: version(100), copiedVersion })),
  );
});

test("of returns nothing for a slot that is too large to scan", () => {
  expect(listing(Array(SCANNED_ENTRIES_MAX).fill(200)).of(0)).toBeDefined();
  expect(listing(Array(SCANNED_ENTRIES_MAX + 1).fill(200)).of(0)).toBeUndefined();
});

test("of returns nothing after the next ring change", () => {
  const { slots, ring, of } = listing([200]);

  slots.adopt(ring, SELF, false, true);

  expect(of(0)).toBeUndefined();
});
