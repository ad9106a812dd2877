// Copies one slot between two fixtures.

import type { Slot } from "../../../src/base/ids.ts";
import type { Pull } from "../../../src/core/messages/replicas.ts";
import { answerPull } from "../../../src/core/repair/pull-handler.ts";
import { SlotCopyJob } from "../../../src/core/repair/slot-copy-job.ts";
import { at, type makeFixture } from "./fixture.ts";

type Sides = Record<"own" | "source", ReturnType<typeof makeFixture>>;

export function pullSlot(
  slot: Slot,
  { own, source }: Sides,
  { kind }: { kind: "warmUp" | "antiEntropy" } = { kind: "warmUp" },
): SlotCopyJob {
  const copy = new SlotCopyJob(
    { ...own, load: () => "idle", lags() {}, isDead: () => false, copied() {} },
    {
      ringId: own.ring.id,
      slots: [slot],
      candidates: () => [source.view.self],
      needed: () => 1,
      enough: () => 1,
      done() {},
      kind,
    },
  );
  copy.advance(at(3));
  for (let isListingDue = true; isListingDue; ) {
    const [pull] = own.outbox.take().flatMap((effect) => (effect.kind === "send" ? effect.message : []));
    const reply = answerPull(pull as Pull, source, "idle");
    copy.pulled(source.view.self, reply, at(4));
    isListingDue = reply.outcomes[0] === "unlisted";
  }
  return copy;
}
