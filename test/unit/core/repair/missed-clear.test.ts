import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, version } from "../fixture.ts";
import { pullSlot } from "../pull-slot.ts";

const hashes = await loadHashes();
const SOURCE = "b" as MemberId;
const SLOT = slotOfKey(entry().key);

test.each([
  ["asks its source to repair the slot", "before", 0, [SOURCE]],
  ["asks its source for no repair", "after", 2, []],
])("anti-entropy %s when it receives an entry from %s a clear", (_result, _when, writtenMs, asked) => {
  const [own, source] = [makeFixture(hashes), makeFixture(hashes, undefined, { self: SOURCE })];
  own.store.clear(SLOT, version(1));
  source.store.merge(SLOT, entry({ version: version(writtenMs) }), at(2).wallMs);

  pullSlot(SLOT, { own, source }, { kind: "antiEntropy" as const });

  expect(own.askedToCompare).toEqual(asked);
});
