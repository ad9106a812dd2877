// Release 0.4.0 gave the tombstone of an invalidated value the version and origin of that value.

import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { tombstoneOf } from "../../../../src/core/store/entry.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, version } from "../fixture.ts";
import { pullSlot } from "../pull-slot.ts";

const SOURCE = "b" as MemberId;
const SLOT = slotOfKey(entry().key);

test.each([
  {
    result: "a tombstone of 0.4.0 if rules were retired",
    held: tombstoneOf(entry()),
    retiredVersion: version(1),
    sent: 1,
  },
  { result: "no equal value if rules were retired", held: entry(), retiredVersion: version(1), sent: 0 },
  {
    result: "no such tombstone if no rule was retired",
    held: tombstoneOf(entry()),
    retiredVersion: 0,
    sent: 0,
  },
])("a slot copy brings $result", async ({ held, retiredVersion, sent }) => {
  const hashes = await loadHashes();
  const [own, source] = [makeFixture(hashes), makeFixture(hashes, undefined, { self: SOURCE })];
  own.store.merge(SLOT, entry(), at(0).wallMs);
  own.store.invalidate({ tags: [], prefixes: [], taggedVersion: 0, retiredVersion });
  source.store.merge(SLOT, held, at(0).wallMs);

  const copy = pullSlot(SLOT, { own, source });

  expect([copy.entriesReceived, own.store.count(SLOT)]).toEqual([sent, 1 - sent]);
});
