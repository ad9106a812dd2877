// Mutants of graceful shutdown and of recovery from a lost majority. `controls.ts` lists them.

import type { Slot } from "../../src/base/ids.ts";
import { wallMsOf } from "../../src/core/cluster/hybrid-clock.ts";
import { forgettingVersion } from "../../src/core/replica/clear-after-majority-loss.ts";
import type { Effect, Input, Now } from "../../src/core/state-machine.ts";
import type { Control } from "./controls.ts";
import { ObservedStore } from "./observed-store.ts";
import { WrappedNode } from "./wrapped-node.ts";

const isForgetting = (version: number): boolean => version === forgettingVersion(wallMsOf(version));

class UnforgettingStore extends ObservedStore {
  override clear(slot: Slot, version: number): number {
    return isForgetting(version) ? 0 : super.clear(slot, version);
  }
}

/**
 * A broken store that treats the wipe after a lost majority as a plain clear, so locks are granted too soon.
 */
class UnmarkedStore extends ObservedStore {
  override clear(slot: Slot, version: number): number {
    return super.clear(slot, isForgetting(version) ? version + 1 : version);
  }
}

/** A broken node that confirms a request to discard its data when two clusters merge, but keeps the data. */
class UnmergingNode extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "forget") return super.step(input, now);
    const { from, message } = input;
    if (message.isReply) return super.step(input, now);
    return [
      {
        kind: "send",
        to: from,
        address: `${from}:7400`,
        path: "peer",
        message: { ...message, isReply: true },
      },
    ];
  }
}

class HastyStopper extends WrappedNode {
  override get mayExit(): boolean {
    return true;
  }
}

export const RECOVERY_MUTANTS: readonly Control[] = [
  {
    name: "keeps-unvouched",
    title: "a recovery keeps the entries that no survivor can vouch for",
    overrides: { isFull: true, Store: UnforgettingStore },
    scenario: "lost-majority",
    catches: ["no old value is read", "a lock has one holder"],
  },
  {
    name: "forgets-leases",
    title: "a lock whose entry was forgotten is granted at once",
    overrides: { isFull: true, Store: UnmarkedStore },
    scenario: "lost-majority",
    catches: ["a lock has one holder"],
  },
  {
    name: "merge-keeps",
    title: "the cluster that prevails after a partition keeps what the other side has overwritten",
    overrides: { isFull: true, createNode: (...made) => new UnmergingNode(...made) },
    scenario: "split-brain",
    catches: ["no old value is read"],
  },
  {
    name: "no-handover",
    title: "a node stops at once although the others cannot spare it",
    overrides: { isFull: true, createNode: (...made) => new HastyStopper(...made) },
    scenario: "platform",
    catches: ["an orderly stop loses nothing", "an orderly stop fails no call", "a lock has one holder"],
  },
];
