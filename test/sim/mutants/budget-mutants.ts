// Mutants of the budget for unevictable entries, and of batched commits. `controls.ts` lists them.

import type { Slot } from "../../../src/base/ids.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { isRecordKey } from "../../../src/core/store/entry.ts";
import type { MergeOptions, MergeResult } from "../../../src/core/store/store.ts";
import { admittedRoom, type UnevictableUsage } from "../../../src/core/store/unevictable-budget.ts";
import { ALL_OR_NOTHING, STAYS_USABLE } from "../callers/pinned-keys.ts";
import { ObservedStore } from "../world/observed-store.ts";
import type { Control } from "./controls.ts";
import { changingMessages } from "./purge-mutants.ts";

class UnbudgetedStore extends ObservedStore {
  override unevictableUsage(): UnevictableUsage {
    return { ...super.unevictableUsage(), bytes: 0, pinnedBytes: 0 };
  }
}

class AbortRefuser extends ObservedStore {
  override merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult {
    const isAbort = isRecordKey(entry.key) && entry.value?.[0] === 0;
    return isAbort ? { status: "full" } : super.merge(slot, entry, wallMs, options);
  }
}

class SnapshotRefuser extends ObservedStore {
  override merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult {
    const isRefused = options?.isRestored === true && admittedRoom("pinned", this.unevictableUsage()) === 0;
    return isRefused ? { status: "full" } : super.merge(slot, entry, wallMs, options);
  }
}

export const BUDGET_MUTANTS: readonly Control[] = [
  {
    name: "unbudgeted-commits",
    title: "a commit is admitted whatever else the store holds",
    overrides: { Store: UnbudgetedStore },
    scenario: "batched-commits",
    catches: ["a commit that cannot fit writes nothing"],
  },
  {
    name: "no-budget",
    title: "locks, commit records and copies may fill a store",
    overrides: { Store: UnbudgetedStore },
    scenario: "full-budget",
    catches: [STAYS_USABLE],
  },
  {
    name: "refused-aborts",
    title: "a store has no room for the record of an abort",
    overrides: { Store: AbortRefuser },
    scenario: "batched-commits",
    catches: ["liveness"],
  },
  {
    name: "refused-snapshots",
    title: "a store limits its snapshot's entries like new writes",
    overrides: { Store: SnapshotRefuser },
    scenario: "full-budget",
    catches: ["a node loads its own snapshot"],
  },
  {
    name: "committed-batches",
    title: "the prepared batches of an aborted commit are committed",
    overrides: {
      createNode: changingMessages((message) =>
        message.kind === "settle" ? { ...message, isCommitted: true } : message,
      ),
    },
    scenario: "batched-commits",
    catches: [ALL_OR_NOTHING],
  },
];
