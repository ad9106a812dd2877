// After a full restart, passes on the entries of this node's snapshot that no member has asked for.
//
// Members merge the snapshots of the nodes that are there when they warm up (`replica-warm-up.ts`). A node
// that comes later may hold the only copy of a key. Anti-entropy spreads that key if the node is one of its
// replicas again. Otherwise the node sends it by hinted handoff, and keeps the slot until that is done.

import type { Slot } from "../../base/ids.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { Now } from "../state-machine.ts";
import type { Store } from "../store/store.ts";
import type { HintedHandoff } from "./hinted-handoff.ts";

/** A batch takes no further slot once it has this many keys, so that its hints do not overflow. */
const BATCH_KEYS_MAX = 512;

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
  /** The slots that are being sent, with their keys. */
  readonly #batch = new Map<Slot, readonly string[]>();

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
    this.#batch.clear();
    for (const slot of this.#pending) this.#parts.slots.flagForRepair(slot);
  }

  /** Sends the next batch once the last is delivered. */
  review(now: Now): void {
    const { view, slots, hints, isWanted } = this.#parts;
    if (this.isDone || view.ring === undefined) return;
    if (!isWanted()) this.#pending.clear();
    if (!view.isSettled || !view.mayBeInSync(view.self)) return;
    for (const keys of this.#batch.values()) if (keys.some((key) => hints.has(key))) return;
    this.merged([...this.#batch.keys()]);
    this.#batch.clear();
    let keyCount = 0;
    for (const slot of this.#pending) {
      if (slots.canServeAlone(slot)) this.#pending.delete(slot);
      else if (slots.isForeign(slot)) keyCount += this.#send(slot, now);
      if (keyCount >= BATCH_KEYS_MAX) return;
    }
  }

  /** Adds the slot to the batch, and returns the number of its keys. */
  #send(slot: Slot, now: Now): number {
    const { store, view, hints } = this.#parts;
    const keys = Array.from(store.heads(slot), ({ key }) => key);
    for (const member of view.ring?.preferenceList(slot) ?? [])
      for (const key of keys) hints.add(member, { key, slot }, now);
    this.#batch.set(slot, keys);
    return keys.length;
  }
}
