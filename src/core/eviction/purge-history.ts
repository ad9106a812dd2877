// Explains why this node lacks a version of a key: it purged the version (evicted the value or dropped the
// tombstone), or never received it.
//
// The purge log covers this process's own purges. Of purges from before this node held the slot, only the
// highest version is known, from a snapshot or a slot copy: the *inherited floor*.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { mark } from "../../base/marks.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { AbsenceCause, AbsenceQuery } from "../messages/eviction-notices.ts";
import type { Entry } from "../messages/values.ts";
import { compareVersions } from "../store/entry.ts";
import type { DroppedTombstone, HashedVersion, Store } from "../store/store.ts";
import type { OtherSlotHolders } from "./other-slot-holders.ts";
import type { PurgeLog } from "./purge-log.ts";

export interface PurgeHistoryParts {
  readonly log: PurgeLog;
  readonly store: Store;
  readonly slots: SlotStates;
  readonly peers: OtherSlotHolders;
}

/** A query to a replica about why it lacks a version of a key. `askedAt` is in this node's clock. */
export type AbsenceQuestion = Omit<AbsenceQuery, "kind" | "id">;

export class PurgeHistory {
  readonly #parts: PurgeHistoryParts;
  /** Per hash slot: the highest version evicted before this process held the slot, and so not in the log. */
  readonly #inheritedMax = new Float64Array(SLOT_COUNT);
  /** Per hash slot: the highest version that this node has written in mode `async` (without a quorum). */
  readonly #asyncMax = new Float64Array(SLOT_COUNT);

  /** @param isLoaded Whether the store was loaded from a snapshot. */
  constructor(parts: PurgeHistoryParts, isLoaded: boolean) {
    this.#parts = parts;
    for (let slot = 0 as Slot; isLoaded && slot < SLOT_COUNT; slot++) this.loaded(slot, parts.store);
  }

  /** Notes that the slot's entries in `source` come from disk, so that the log says nothing about them. */
  loaded(slot: Slot, source: Store): void {
    this.#inheritedMax[slot] = Math.max(this.#inheritedMax[slot]!, source.floor(slot), source.newest(slot));
  }

  /** Logs that the store evicted a value or dropped a tombstone, unless this node does not hold the slot. */
  purged(purged: HashedVersion, tombstone?: DroppedTombstone): void {
    const { log, slots, peers } = this.#parts;
    const { slot } = purged;
    if (!slots.isCopySource(slot) && !slots.isWarming(slot)) return;
    const others = peers.of(slot);
    if (others.length > 0) log.add(purged, others, tombstone);
  }

  /** The dropped tombstone of an absent key, while another replica may still hold the deleted value. */
  unconfirmedTombstone(slot: Slot, key: string): Entry | undefined {
    const { log, store } = this.#parts;
    const tombstone = log.unconfirmedTombstone(slot, store.hashOf(key));
    if (tombstone === undefined) return undefined;
    if (tombstone.version <= Math.max(this.inheritedFloor(slot), store.clearedVersion(slot)))
      return undefined;
    return { ...tombstone, key, value: undefined };
  }

  /** Records that the replica from which this node copies the slot has evicted versions up to `version`. */
  inherit(slot: Slot, version: number): void {
    this.#parts.store.raiseFloor(slot, version);
    this.#inheritedMax[slot] = Math.max(this.#inheritedMax[slot]!, version);
  }

  inheritedFloor(slot: Slot): number {
    return Math.min(this.#parts.store.floor(slot), this.#inheritedMax[slot]!);
  }

  wroteAsync(slot: Slot, version: number): void {
    this.#asyncMax[slot] = Math.max(this.#asyncMax[slot]!, version);
  }

  /** Whether this node may have written the version in mode `async`. */
  mayBeAsync(slot: Slot, version: number): boolean {
    return version <= this.#asyncMax[slot]!;
  }

  /** Why this node lacks the queried version. Returns "retry" if this node has no full copy of the slot. */
  causeOf(slot: Slot, question: AbsenceQuestion): AbsenceCause {
    const { store, slots, peers } = this.#parts;
    const { key, version } = question;
    const held = store.head(slot, key);
    if (!slots.isCopySource(slot) || (held !== undefined && compareVersions(held, question) > 0))
      return "retry";
    // A retired invalidation leaves no tombstone for a value that this node never held.
    const { retiredVersion } = store.invalidations;
    if (held !== undefined || version > Math.max(store.floor(slot), retiredVersion)) return "aboveFloor";
    // Ignore holders of the version that get no eviction notices from this node: the log does not track them.
    const others = peers.of(slot);
    // Nor does it list what a clear has dropped, which may be the release of a lock.
    const isLogged =
      version > Math.max(this.inheritedFloor(slot), store.clearedVersion(slot), retiredVersion);
    const holders = isLogged ? question.holders.filter((id) => others.includes(id)) : [];
    return this.loggedCauseOf(slot, { ...question, holders });
  }

  /** Like {@link causeOf}, but uses only the eviction log, so it works before the slot is fully copied. */
  loggedCauseOf(slot: Slot, question: AbsenceQuestion): AbsenceCause {
    const { log, store } = this.#parts;
    const { key, version, isUnevictable, holders, askedAt } = question;
    const mayBeAsync = version < this.#asyncMax[slot]!;
    const purged = log.newestOf(slot, store.hashOf(key));
    const order = purged === undefined ? -1 : compareVersions(purged, question);
    // This node purged exactly this version, so the key is gone. That does not follow for a pinned entry or a
    // lock. Those are purged only on expiry, which comes too early if this node's clock is wrong.
    if (order === 0 && !isUnevictable) return "gone";
    if (order >= 0) return order > 0 && mayBeAsync ? "gone" : "superseded";
    const hasConfirmed = (holder: MemberId) => log.unconfirmedFloor(holder, slot) < version;
    if (holders.some(hasConfirmed)) return log.covers(askedAt) ? "missed" : "retry";
    mark("absence hidden by a full purge log", holders.length > 0, question);
    return mayBeAsync && !isUnevictable ? "gone" : "unsure";
  }
}
