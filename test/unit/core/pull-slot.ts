// Copies one slot between two fixtures, with a single pull and its reply.

import type { Slot } from "../../../src/base/ids.ts";
import type { Pull } from "../../../src/core/messages/replicas.ts";
import { answerPull } from "../../../src/core/repair/pull-handler.ts";
import { SlotCopyJob } from "../../../src/core/repair/slot-copy-job.ts";
import { at, type makeFixture } from "./fixture.ts";

type Sides = Record<"own" | "source", ReturnType<typeof makeFixture>>;

export function pullSlot(
  slot: Slot,
  { own, source }: Sides,
  terms: { isComparison?: true } = {},
): SlotCopyJob {
  const copy = new SlotCopyJob(
    { ...own, isServing: () => false, lags() {}, isDead: () => false, copied() {} },
    {
      ringId: own.ring.id,
      slots: [slot],
      candidates: () => [source.view.self],
      needed: () => 1,
      enough: () => 1,
      ...terms,
    },
  );
  copy.advance(at(3));
  const [pull] = own.outbox.take().flatMap((effect) => (effect.kind === "send" ? effect.message : []));
  copy.pulled(source.view.self, answerPull(pull as Pull, source, false), at(4));
  return copy;
}
