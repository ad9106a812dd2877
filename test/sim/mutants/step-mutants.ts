// Mutants of the steps of a ring change. `controls.ts` lists them.

import { LiveClusterView } from "../../../src/core/liveness/live-cluster-view.ts";
import { GossipSender } from "../../../src/core/membership/gossip-sender.ts";
import { isInTransit, recordsOf } from "../../../src/core/messages/members.ts";
import { PROTOCOL_MIN } from "../../../src/core/messages/protocol.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import type { Control } from "./controls.ts";
import { changingMethods } from "./settings-mutants.ts";
import { WrappedNode } from "./wrapped-node.ts";

/** Takes every peer for a node of the previous release, and so plans no steps. */
class SingleStepper extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super.step(input.kind === "link" ? { ...input, protocol: PROTOCOL_MIN } : input, now);
  }
}

/** After it has committed a step, tells itself that the members in transit have settled. */
class HastyArbiter extends WrappedNode {
  /** Also skips the pause between steps, because a simulated copy nearly always ends within it. */
  override step(input: Input, now: Now): readonly Effect[] {
    const original = Object.getOwnPropertyDescriptor(LiveClusterView.prototype, "plan")!;
    Object.defineProperty(LiveClusterView.prototype, "plan", {
      get() {
        const plan = original.get!.call(this);
        return plan && { ...plan, isContinued: false };
      },
    });
    try {
      return this.#step(input, now);
    } finally {
      Object.defineProperty(LiveClusterView.prototype, "plan", original);
    }
  }

  #step(input: Input, now: Now): readonly Effect[] {
    const before = this.view?.ring;
    const effects = super.step(input, now);
    const ring = this.view?.ring;
    const sent = effects.find((effect) => effect.kind === "send" && effect.path === "gossip");
    if (ring === before || ring?.ends === undefined || sent === undefined) return effects;
    const updates = recordsOf(sent.message)
      .filter((record) => isInTransit(record) && record.id !== this.view?.self)
      .map((record) => ({
        record: { ...record, ringSeq: record.ringSeq + 1, settledRingId: ring.id },
        accuser: "" as const,
      }));
    if (sent.to === "") return effects;
    const message = { kind: "gossip", updates } as const;
    return [
      ...effects,
      ...super.step({ kind: "gossip", from: sent.to, fromAddress: sent.address, message }, now),
    ];
  }
}

class StepPublisher extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super
      .step(input, now)
      .map((effect) => (effect.kind === "publish" ? { ...effect, stepless: effect.update } : effect));
  }
}

export const STEP_MUTANTS: readonly Control[] = [
  {
    name: "single-step",
    title: "every ring change takes effect at once",
    overrides: { createNode: (...given) => new SingleStepper(...given) },
    scenario: "ring-steps",
    catches: ["a quorum in sync"],
  },
  {
    name: "hasty-steps",
    title: "a step does not wait for the new replicas of the one before",
    overrides: { createNode: (...given) => new HastyArbiter(...given) },
    scenario: "ring-steps",
    catches: ["a quorum in sync"],
  },
  {
    name: "partial-commits",
    title: "a member's own record is gossiped without the ring change that has moved it",
    overrides: changingMethods(GossipSender.prototype, { ringChanged: () => {} }),
    scenario: "ring-steps",
    catches: ["a quorum in sync"],
  },
  {
    name: "published-steps",
    title: "a client of the previous release is sent an intermediate ring",
    overrides: { createNode: (...given) => new StepPublisher(...given) },
    scenario: "ring-steps",
    catches: ["no message of a later protocol"],
  },
];
