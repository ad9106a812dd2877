// Mutants of graceful shutdown and of recovery from a lost majority. `controls.ts` lists them.

import type { Slot } from "../../../src/base/ids.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { isForgettingVersion } from "../../../src/core/shared/cleared-entries.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { FOUND_NOTHING } from "../../../src/core/store/entry.ts";
import type { MergeOptions, MergeResult } from "../../../src/core/store/store.ts";
import { ObservedStore } from "../world/observed-store.ts";
import { createCoreNode } from "../world/subjects.ts";
import type { Control } from "./controls.ts";
import { WrappedNode } from "./wrapped-node.ts";

class UnforgettingStore extends ObservedStore {
  override clear(slot: Slot, version: number): number {
    return isForgettingVersion(version) ? 0 : super.clear(slot, version);
  }
}

/**
 * A broken store that treats the wipe after a lost majority as a plain clear, so locks are granted too soon.
 */
class UnmarkedStore extends ObservedStore {
  override clear(slot: Slot, version: number): number {
    return super.clear(slot, isForgettingVersion(version) ? version + 1 : version);
  }
}

/** A broken store that acknowledges the tombstone of a missing key without keeping it. */
class TombstoneSkippingStore extends ObservedStore {
  override merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult {
    const isSkipped = entry.value === undefined && entry.format === FOUND_NOTHING;
    return isSkipped ? { status: "stored" } : super.merge(slot, entry, wallMs, options);
  }
}

class FloorlessStore extends ObservedStore {
  override raiseFloor(): void {}
}

/** A broken node that confirms a request to discard its data when two clusters merge, but keeps the data. */
class UnmergingNode extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "forgetSlots") return super.step(input, now);
    const { from, message } = input;
    return [
      {
        kind: "send",
        to: from,
        address: `${from}:7400`,
        path: "peer",
        message: { kind: "forget", version: message.version, isReply: true },
      },
    ];
  }
}

/** A broken node that claims a founder's priority for as long as it runs, if it started from a snapshot. */
class EverWarm extends WrappedNode {
  readonly #wasWarm = this.core.isWarm;

  override get isWarm() {
    return this.#wasWarm;
  }
}

class HastyStopper extends WrappedNode {
  override get mayExit(): boolean {
    return true;
  }
}

/** A broken node that sees a rival's age mirrored, so that the younger cluster wins. */
class NewerWins extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "rival" || input.node.standing === undefined) return super.step(input, now);
    const { standing } = input.node;
    const ageMs = 2 * this.standing(now)!.ageMs - standing.ageMs;
    return super.step({ ...input, node: { ...input.node, standing: { ...standing, ageMs } } }, now);
  }
}

/** A broken node that takes an address that is silent or absent for one that the platform has removed. */
class NameTruster extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "looked" || this.clusterId === "") return super.step(input, now);
    const sights = input.sights.map((sight) => {
      return {
        ...sight,
        isCombined: false,
        listed: sight.listed?.filter(({ answer }) => answer !== "silent"),
      };
    });
    return super.step({ ...input, sights }, now);
  }
}

/** A broken node that ignores other clusters. */
class NeverMerges extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return input.kind === "rival" ? [] : super.step(input, now);
  }
}

/** A broken node that takes every silent member for crashed, and so never doubts its own copy. */
class NeverIsolated extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    const effects = super.step(input, now);
    const refusals = effects.flatMap((effect) =>
      effect.kind === "event" && effect.event.type === "memberLiveness" && effect.event.liveness !== "alive"
        ? super.step({ kind: "refused", member: effect.event.member }, now)
        : [],
    );
    return [...effects, ...refusals];
  }
}

/** A broken node that does not learn that members who left had been in sync, so it takes itself for new. */
class ForgetsItsPlace extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "gossip") return super.step(input, now);
    const message = structuredClone(input.message);
    for (const record of recordsIn(message)) if (record.ringState === "left") record.settledRingId = "";
    return super.step({ ...input, message }, now);
  }
}

function recordsIn(value: unknown): Record<string, unknown>[] {
  if (typeof value !== "object" || value === null) return [];
  return "ringState" in value ? [value] : Object.values(value).flatMap(recordsIn);
}

export const RECOVERY_MUTANTS: readonly Control[] = [
  {
    name: "trusts-samples",
    title: "a sample of the seed name's addresses counts as the whole list",
    overrides: { createNode: (...made) => new NameTruster(...made) },
    scenario: "sampled-name-3",
    catches: ["never two clusters", "a lock has one holder"],
  },
  {
    name: "newer-wins",
    title: "the cluster that a minority founded wins against the one that kept its majority",
    overrides: { createNode: (...made) => new NewerWins(...made) },
    scenario: "eager-minority",
    catches: ["a healthy side keeps its data"],
  },
  {
    name: "no-evidence",
    title: "a minority goes on without evidence that the others are gone",
    overrides: {
      createNode: (options, ...rest) => createCoreNode({ ...options, recover: "always" }, ...rest),
    },
    scenario: "crowded-minority",
    catches: ["no old value is read", "a lock has one holder", "a healthy side keeps its data"],
  },
  {
    name: "no-probation",
    title: "new nodes become necessary for a majority at once",
    overrides: { createNode: (options, ...rest) => createCoreNode({ ...options, probationMs: 0 }, ...rest) },
    scenario: "bad-deploy",
    catches: ["a healthy side fails no call"],
  },
  {
    name: "probation-after-restart",
    title: "one of two nodes is ready after a restart, but its copy does not count",
    overrides: { createNode: (...made) => new ForgetsItsPlace(...made) },
    scenario: "restarted-pair",
    catches: ["a healthy side keeps its data"],
  },
  {
    name: "trusts-any-snapshot",
    title: "a snapshot counts as current although no clean stop wrote it, or other nodes went on",
    overrides: {
      createNode: (options, ports, now) =>
        createCoreNode(options, { ...ports, warm: ports.warm && { ...ports.warm, stop: "clean" } }, now),
    },
    scenario: "stale-disk",
    catches: ["no old value is read", "a lock has one holder"],
  },
  {
    name: "dials-original",
    title: "a node that starts from a backup dials the addresses in it",
    overrides: {
      createNode: (options, ports, now) =>
        createCoreNode(options, { ...ports, warm: ports.warm && { ...ports.warm, isOriginal: true } }, now),
    },
    scenario: "backup-drill",
    catches: ["no acknowledged write lost"],
  },
  {
    name: "ever-warm",
    title: "a node that has dropped its snapshot's data still says that it can restore them",
    overrides: { createNode: (...made) => new EverWarm(...made) },
    scenario: "leftover",
    catches: ["liveness"],
  },
  {
    name: "no-restore-tombstone",
    title: "after a full restart, a write that finds no key leaves no tombstone",
    overrides: { Store: TombstoneSkippingStore },
    scenario: "warm-late",
    catches: ["no old value is read"],
  },
  {
    name: "endless-restore",
    title: "a snapshot still adds entries after the restore window has closed",
    overrides: { Store: FloorlessStore },
    scenario: "warm-too-late",
    catches: ["no old value is read"],
  },
  {
    name: "never-isolated",
    title: "a node that was cut off for long lets restarted nodes copy from it",
    overrides: { createNode: (...made) => new NeverIsolated(...made) },
    scenario: "stale-side",
    catches: ["no old value is read"],
  },
  {
    name: "never-merges",
    title: "a seed that founded a cluster stays apart from the established one",
    overrides: { createNode: (...made) => new NeverMerges(...made) },
    scenario: "sole-seed",
    catches: ["liveness"],
  },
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
    overrides: { createNode: (...made) => new UnmergingNode(...made) },
    scenario: "eager-minority",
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
