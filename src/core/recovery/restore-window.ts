// The restore window: the time after a full restart in which a late node's snapshot can still add entries.
//
// The cluster may be serving without any copy of a key that is in such a snapshot. So while the window is
// open, a write that finds no entry stores a tombstone (`replica/restore-tombstones.ts`).
// When the window closes, each node raises its slots' floors to the time of the restart. From then on
// replicas refuse older entries that they do not hold (`eviction/stale-value-check.ts`).
//
// The floors rise early if an invalidation from after the restart is retired, because its rule can then no
// longer be applied to a late snapshot.

import { isRestarted } from "../../base/connection/cluster-id.ts";
import { stampOf } from "../cluster/hybrid-clock.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { PurgeHistory } from "../eviction/purge-history.ts";
import type { Bootstrap } from "../lifecycle/bootstrap.ts";
import type { Now } from "../state-machine.ts";
import type { Store } from "../store/store.ts";

/** Nodes may start ten minutes apart. The rest is time for the last to join and hand over its entries. */
const WINDOW_MS = 15 * 60_000;

export interface RestoreWindowParts {
  readonly bootstrap: Bootstrap;
  readonly store: Store;
  readonly slots: SlotStates;
  readonly purges: PurgeHistory;
  isTimeKnown(now: Now): boolean;
}

export class RestoreWindow {
  readonly #parts: RestoreWindowParts;
  /** The ID of the cluster whose window this node has closed. */
  #closedId = "";
  /** The ID of the cluster for which this node has raised its floors early. */
  #raisedId = "";

  constructor(parts: RestoreWindowParts) {
    this.#parts = parts;
  }

  get isOpen(): boolean {
    const { id } = this.#parts.bootstrap;
    return isRestarted(id) && id !== this.#closedId;
  }

  /** Closes the window once its time is over and this node has copied its slots. */
  review(now: Now): void {
    const { bootstrap, store, slots, purges, isTimeKnown } = this.#parts;
    if (!this.isOpen || !isTimeKnown(now)) return;
    const ageMs = bootstrap.ageMs(now);
    const floor = stampOf(now.wallMs - ageMs);
    if (ageMs < WINDOW_MS && store.invalidations.retiredVersion <= floor) return;
    if (slots.warmingCount === 0) this.#closedId = bootstrap.id;
    else if (ageMs >= WINDOW_MS || this.#raisedId === bootstrap.id) return;
    this.#raisedId = bootstrap.id;
    for (const slot of slots.where((each) => slots.isCopySource(each))) purges.inherit(slot, floor);
  }
}
