// Mutants of invalidation and of the retirement of its rules. `controls.ts` lists them.

import { allSlots, type Slot } from "../../../src/base/ids.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { isLock, withDataVersion } from "../../../src/core/shared/entry-metadata.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { isPrepared } from "../../../src/core/store/entry.ts";
import type { InvalidationRules } from "../../../src/core/store/invalidation-table.ts";
import type { MergeOptions, MergeResult } from "../../../src/core/store/store.ts";
import { mapPrepared } from "../../../src/core/store/write-intents.ts";
import { STAYS, STAYS_GONE } from "../callers/invalidators.ts";
import { NO_SURVIVOR } from "../callers/removers.ts";
import { ObservedStore } from "../world/observed-store.ts";
import type { Control } from "./controls.ts";
import { changingMessages } from "./purge-mutants.ts";
import { WrappedNode } from "./wrapped-node.ts";

class WideningStore extends ObservedStore {
  override invalidate(rules: InvalidationRules): boolean {
    return super.invalidate({ ...rules, taggedVersion: this.invalidations.retiredVersion });
  }
}

class HashOnlyStore extends ObservedStore {
  override invalidate(rules: InvalidationRules): boolean {
    return super.invalidate({ ...rules, checksums: [] });
  }
}

class ValueKeepingStore extends ObservedStore {
  override merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult {
    const isSameVersion = this.head(slot, entry.key)?.version === entry.version;
    return isSameVersion ? { status: "stored" } : super.merge(slot, entry, wallMs, options);
  }
}

/** A store that changes each entry before it merges it. */
function changingEntries(change: (entry: Entry) => Entry): typeof ObservedStore {
  return class extends ObservedStore {
    override merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult {
      return super.merge(slot, change(entry), wallMs, options);
    }
  };
}

class LateCutoffStore extends ObservedStore {
  override invalidate(rules: InvalidationRules): boolean {
    const newest = Math.max(...allSlots().map((slot) => this.newest(slot)));
    return super.invalidate({
      ...rules,
      tags: rules.tags.map(([hash, version]) => [hash, Math.max(version, newest)]),
    });
  }
}

/** A node that sends only the announcements of its own removals. */
class DiscreetNode extends WrappedNode {
  readonly #received = new Set<number>();

  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind === "peer" && input.message.kind === "pendingCutoff") this.#received.add(input.message.id);
    const isForwarded = (effect: Effect): boolean =>
      effect.kind === "send" &&
      effect.message.kind === "pendingCutoff" &&
      this.#received.has(effect.message.id);
    return super.step(input, now).filter((effect) => !isForwarded(effect));
  }
}

class LockClearingStore extends ObservedStore {
  override clear(slot: Slot, version: number): number {
    for (const entry of [...this.entries(slot)])
      if (isLock(entry) && entry.version <= version) this.discard(slot, entry.key);
    return super.clear(slot, version);
  }
}

const BESIDE_WRITES = {
  scenario: "removals-in-settings",
  catches: [NO_SURVIVOR, "changes are linearizable"],
};

/** A store whose table of rules has one member replaced. */
function withRules(member: "retiredVersion" | "scanEnded", value: unknown): typeof ObservedStore {
  return class extends ObservedStore {
    constructor(...given: ConstructorParameters<typeof ObservedStore>) {
      super(...given);
      Object.defineProperty(this.invalidations, member, { value });
    }
  };
}

const FORGETFUL = { Store: withRules("retiredVersion", 0) };

export const INVALIDATION_MUTANTS: readonly Control[] = [
  {
    name: "renewed-data",
    title: "a derived value does not inherit its data version",
    overrides: { Store: changingEntries((entry) => withDataVersion(entry, 0)) },
    ...BESIDE_WRITES,
  },
  {
    name: "lock-clearing",
    title: "a clear removes locks",
    overrides: { Store: LockClearingStore },
    scenario: "cleared-locks",
    catches: ["a lock has one holder"],
  },
  {
    name: "renewed-intents",
    title: "the values of a transaction do not inherit their data versions",
    overrides: {
      Store: changingEntries((entry) =>
        isPrepared(entry) ? mapPrepared(entry, (content) => withDataVersion(content, 0)) : entry,
      ),
    },
    ...BESIDE_WRITES,
  },
  {
    name: "unannounced-cutoffs",
    title: "a removal by prefix or slot is not announced before its cutoff is chosen",
    overrides: {
      createNode: changingMessages((sent) => (sent.kind === "pendingCutoff" ? undefined : sent)),
    },
    ...BESIDE_WRITES,
  },
  {
    name: "unforwarded-cutoffs",
    title: "a replica does not tell a proposer of the announcements that it has missed",
    overrides: { createNode: (...made) => new DiscreetNode(...made) },
    ...BESIDE_WRITES,
    scenario: "unheard-removals",
  },
  {
    name: "late-cutoffs",
    title: "a rule covers all that a replica holds when the rule arrives",
    overrides: { Store: LateCutoffStore },
    ...BESIDE_WRITES,
  },
  {
    name: "widened-rules",
    title: "a retired rule covers every tagged entry of its age",
    overrides: { Store: WideningStore },
    scenario: "missed-invalidations",
    catches: [STAYS],
  },
  {
    name: "hashed-tags",
    title: "a rule covers every tag with its hash",
    overrides: { Store: HashOnlyStore },
    scenario: "missed-invalidations",
    catches: [STAYS],
  },
  {
    name: "kept-rules",
    title: "no rule is ever retired",
    overrides: { Store: withRules("scanEnded", () => {}) },
    scenario: "invalidated-loads",
    catches: ["bounds"],
  },
  {
    name: "equal-tombstones",
    title: "the tombstone of an invalidated value does not replace that value",
    overrides: { Store: ValueKeepingStore },
    scenario: "missed-invalidations",
    catches: [STAYS_GONE],
  },
  {
    name: "unrepaired-rules",
    title: "a node that missed a retired rule is not told to run anti-entropy",
    overrides: {
      createNode: changingMessages((sent) =>
        sent.kind === "catchUpReply" && sent.id === 0 ? undefined : sent,
      ),
    },
    scenario: "missed-invalidations",
    catches: [STAYS_GONE],
  },
  {
    name: "kept-async-writes",
    title: "a node that missed a retired rule keeps the `async` writes that only it holds",
    overrides: {
      createNode: changingMessages((sent) =>
        sent.kind === "invalidateRules" ? { ...sent, retiredVersion: 0 } : sent,
      ),
    },
    scenario: "missed-invalidations",
    catches: [STAYS_GONE],
  },
  {
    name: "unchecked-loads",
    title: "a load that began before a retired rule is stored",
    overrides: FORGETFUL,
    scenario: "invalidated-loads",
    catches: ["no load over what is newer"],
  },
  {
    name: "unchecked-snapshots",
    title: "a late snapshot is restored although it missed a retired rule",
    overrides: FORGETFUL,
    scenario: "invalidated-snapshots",
    catches: [STAYS_GONE],
  },
  {
    name: "unchecked-merges",
    title: "the winner of a merge keeps its entries although the loser has retired rules",
    overrides: FORGETFUL,
    scenario: "invalidated-apart",
    catches: [STAYS_GONE],
  },
];
