// The restore window: the time after a full restart in which a late node's snapshot can still add entries.
//
// The cluster may be serving without any copy of a key that is in such a snapshot. So while the window is
// open, a write that finds no entry stores a tombstone, which keeps the old value from appearing afterwards.
// When the window closes, each node raises its slots' floors to the time of the restart. From then on
// replicas refuse older entries that they do not hold (`purge/stale-value-check.ts`).

import { isRestarted } from "../../../base/cluster-id.ts";
import { stampOf } from "../../cluster/hybrid-clock.ts";
import type { SlotStates } from "../../cluster/slot-states.ts";
import type { PurgeHistory } from "../../purge/purge-history.ts";
import type { Now } from "../../state-machine.ts";
import type { Bootstrap } from "../bootstrap.ts";

/** Nodes may start ten minutes apart. The rest is time for the last to join and hand over its entries. */
const WINDOW_MS = 15 * 60_000;

export interface RestoreWindowParts {
  readonly bootstrap: Bootstrap;
  readonly slots: SlotStates;
  readonly purges: PurgeHistory;
  isTimeKnown(now: Now): boolean;
}

export class RestoreWindow {
  readonly #parts: RestoreWindowParts;
  /** The ID of the cluster whose window this node has closed. */
  #closedId = "";

  constructor(parts: RestoreWindowParts) {
    this.#parts = parts;
  }

  get isOpen(): boolean {
    const { id } = this.#parts.bootstrap;
    return isRestarted(id) && id !== this.#closedId;
  }

  /** Closes the window once its time is over and this node has copied its slots. */
  review(now: Now): void {
    const { bootstrap, slots, purges, isTimeKnown } = this.#parts;
    const ageMs = bootstrap.ageMs(now);
    if (!this.isOpen || ageMs < WINDOW_MS || slots.warmingCount > 0 || !isTimeKnown(now)) return;
    this.#closedId = bootstrap.id;
    const floor = stampOf(now.wallMs - ageMs);
    for (const slot of slots.where((each) => slots.isCopySource(each))) purges.inherit(slot, floor);
  }
}
