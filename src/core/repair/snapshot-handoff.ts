// After a full restart, passes on the entries of this node's snapshot that no member has asked for.
//
// Members merge the snapshots of the nodes that are there when they warm up (`replica-warm-up.ts`). A node
// that comes later may hold the only copy of a key. Anti-entropy spreads that key if the node is one of its
// replicas again. Otherwise the node sends it by hinted handoff, and keeps the slot until that is done.

import type { MemberId, Slot } from "../../base/ids.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { Ring } from "../ring/ring.ts";
import type { Now } from "../state-machine.ts";
import { SlotWalk } from "../store/slot-walk.ts";
import type { Store } from "../store/store.ts";
import type { HintedHandoff } from "./hinted-handoff.ts";

/** A batch takes no further keys once it needs this many hints, which leaves room for those of writes. */
const BATCH_HINTS_MAX = 1_536;

/** The slots that are being sent. */
interface Batch {
  /** {@link HintedHandoff.expiredCount} when the batch began. */
  readonly expiredBefore: number;
  /** The slots that this batch completes. */
  readonly slots: Slot[];
  /** The walk over a large slot, which the next batch continues. */
  readonly unfinished?: SlotWalk;
  /** The deliveries that still need a hint. */
  readonly unsent: { readonly member: MemberId; readonly key: string; readonly slot: Slot }[];
  readonly hinted: string[];
}

export interface SnapshotHandoffParts {
  readonly store: Store;
  readonly view: ClusterView;
  readonly slots: SlotStates;
  readonly hints: HintedHandoff;
  /** Whether the snapshot predates a full restart whose restore window is open. */
  isWanted(): boolean;
}

export class SnapshotHandoff {
  readonly #parts: SnapshotHandoffParts;
  /** The slots whose loaded entries may exist only on this node. */
  readonly #pending: Set<Slot>;
  #batch: Batch = emptyBatch();

  constructor(parts: SnapshotHandoffParts) {
    this.#parts = parts;
    this.#pending = new Set(parts.slots.where((slot) => parts.store.digest(slot).count > 0));
  }

  get isDone(): boolean {
    return this.#pending.size === 0;
  }

  isPending(slot: Slot): boolean {
    return this.#pending.has(slot);
  }

  /** Notes that a replica has merged this node's loaded entries of these slots. */
  merged(slots: readonly Slot[]): void {
    for (const slot of slots) this.#pending.delete(slot);
  }

  /** Starts the current batch again, because its slots may have other replicas now. */
  ringChanged(): void {
    this.#batch = emptyBatch();
    for (const slot of this.#pending) this.#parts.slots.flagForRepair(slot);
  }

  /** Sends further entries once the last are delivered. */
  review(now: Now): void {
    const { view, hints, isWanted } = this.#parts;
    if (this.isDone || view.ring === undefined) return;
    if (!isWanted()) this.#pending.clear();
    // A hint also disappears when it expires, which must not count as delivery.
    if (this.isDone || hints.expiredCount > this.#batch.expiredBefore) this.#batch = emptyBatch();
    if (!view.isSettled || !view.mayBeInSync(view.self)) return;
    if (this.#batch.hinted.some((key) => hints.has(key))) return;
    if (this.#batch.unsent.length === 0) {
      this.merged(this.#batch.slots);
      this.#batch = this.#nextBatch(view.ring);
    }
    const { hinted, unsent } = this.#batch;
    for (const delivery of unsent.splice(0)) {
      const { member, key, slot } = delivery;
      if (hints.tryAdd(member, { key, slot }, now)) hinted.push(key);
      else unsent.push(delivery);
    }
  }

  #nextBatch(ring: Ring): Batch {
    const { store, slots, hints } = this.#parts;
    const batch = emptyBatch(hints.expiredCount);
    for (const slot of this.#pending) {
      if (slots.canServeAlone(slot)) this.#pending.delete(slot);
      if (!slots.isForeign(slot)) continue;
      const walk = this.#batch.unfinished?.slot === slot ? this.#batch.unfinished : new SlotWalk(store, slot);
      for (const { key } of walk.next())
        for (const member of ring.preferenceList(slot)) batch.unsent.push({ member, key, slot });
      if (!walk.isDone) return { ...batch, unfinished: walk };
      batch.slots.push(slot);
      if (batch.unsent.length >= BATCH_HINTS_MAX) break;
    }
    return batch;
  }
}

function emptyBatch(expiredBefore = 0): Batch {
  return { expiredBefore, slots: [], unsent: [], hinted: [] };
}
