// Cleanup after rebalancing: drops, in batches, the slots that moved to other members. It waits until all
// members are in sync, because this node may hold the last copy. It also waits while this node is joining,
// because a rejoining node may still hold data that the others need.

import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { LiveClusterView } from "../liveness/live-cluster-view.ts";
import type { CopyScheduler } from "../repair/copy-scheduler.ts";
import type { SnapshotHandoff } from "../repair/snapshot-handoff.ts";
import type { Store } from "../store/store.ts";

/** How many slots one cleanup pass checks. A pass runs every 50 ms. */
const DROPS_PER_ROUND = 256;

export interface MovedSlotCleanupParts {
  readonly cluster: LiveClusterView;
  readonly copyScheduler: CopyScheduler;
  readonly snapshotHandoff: SnapshotHandoff;
  readonly slots: SlotStates;
  readonly store: Store;
}

/** Drops the data of slots that this node no longer replicates. */
export class MovedSlotCleanup {
  readonly #parts: MovedSlotCleanupParts;
  #cursor = SLOT_COUNT;

  constructor(parts: MovedSlotCleanupParts) {
    this.#parts = parts;
  }

  /** Restarts the scan over all slots, after a ring change. */
  restart(): void {
    this.#cursor = 0;
  }

  /** Drops one batch of slots that moved to other members, once no member can need to copy them. */
  dropSome(): void {
    const { cluster, copyScheduler, slots, snapshotHandoff, store } = this.#parts;
    if (this.#cursor >= SLOT_COUNT || cluster.own.ringState === "joining") return;
    if (cluster.ring === undefined || !cluster.isSettled || !snapshotHandoff.isDone) return;
    // During steps, a client of the previous release may still count keys by the first ring.
    if (cluster.ring.ends !== undefined) return;
    const end = Math.min(SLOT_COUNT, this.#cursor + DROPS_PER_ROUND);
    for (; this.#cursor < end; this.#cursor++) {
      const slot = this.#cursor as Slot;
      if (!slots.isForeign(slot) || copyScheduler.isPreCopied(slot)) continue;
      slots.releaseFormer(slot);
      store.drop(slot);
    }
  }
}
