import { expect, test } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import type { Pull } from "../../../src/core/messages/replicas.ts";
import { answerPull } from "../../../src/core/repair/pull-handler.ts";
import { SlotCopyJob } from "../../../src/core/repair/slot-copy-job.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { at, entry, makeFixture, version } from "../fixture.ts";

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
  const copy = new SlotCopyJob(
    { ...own, isServing: () => false, lags() {}, isDead: () => false, copied() {} },
    {
      ringId: own.ring.id,
      isComparison: true,
      slots: [SLOT],
      candidates: () => [SOURCE],
      needed: () => 1,
      enough: () => 1,
    },
  );

  copy.advance(at(3));
  const [pull] = own.outbox.take().flatMap((effect) => (effect.kind === "send" ? effect.message : []));
  copy.pulled(SOURCE, answerPull(pull as Pull, source, false), at(4));

  expect(own.askedToCompare).toEqual(asked);
});
