// Pre-copy for rebalancing: copies the slots that this node would gain under a planned ring before the ring
// changes, so that afterwards only the recent writes have to move. (Live migration of virtual machines does
// the same: copy first, then a short final pass.)
//
// The status calls it `rehearsing`, and a member's record names the planned ring as `preparedRingId`.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { RingId, Slot } from "../../base/ids.ts";
import type { Entry } from "../messages/values.ts";
import type { Ring } from "../ring/ring.ts";
import type { Now } from "../state-machine.ts";
import type { CopyProgress } from "./copy-counts.ts";
import type { CopyParts } from "./copy-job.ts";
import type { CopySourceCandidates } from "./copy-source-candidates.ts";
import { SlotCopyJob } from "./slot-copy-job.ts";

/** Runs the copy job for a planned ring, and stores the writes that arrive for its slots meanwhile. */
export class PreCopy {
  readonly #parts: CopyParts;
  readonly #holders: CopySourceCandidates;
  /** The copy job in progress, if any. */
  copy: SlotCopyJob | undefined;
  #ring: Ring | undefined;
  /** The ID of the planned ring for which this node last began a pre-copy, even if it was abandoned. */
  #latestRingId: RingId | "" = "";
  #slots = 0;
  #sinceMs = 0;
  #preCopiedRingId: RingId | "" = "";

  constructor(parts: CopyParts, holders: CopySourceCandidates) {
    this.#parts = parts;
    this.#holders = holders;
  }

  /** The ID of the planned next ring, once this node has copied its data for that ring; else "". */
  get preCopiedRingId(): RingId | "" {
    return this.#preCopiedRingId;
  }

  /** The pre-copy's progress; `undefined` without a planned ring. */
  get progress(): CopyProgress | undefined {
    if (this.#ring === undefined) return undefined;
    const slotsDone = this.#slots - (this.copy?.remaining ?? 0);
    const slotsReceived = this.#slots - (this.copy?.unreceived ?? 0);
    return { slotsDone, slotsReceived, slotsTotal: this.#slots, sinceMs: this.#sinceMs };
  }

  /** Whether this node is a replica of the slot under the planned ring. */
  includes(slot: Slot): boolean {
    return this.#ring?.isReplica(slot, this.#parts.view.self) ?? false;
  }

  /**
   * Those of the slots that were not copied in advance for `ring`. An abandoned copy counts too: the member
   * that committed the ring change may have assumed that the data is here.
   */
  notPreCopied(ring: Ring, slots: readonly Slot[]): readonly Slot[] {
    return ring.id === this.#latestRingId ? [] : slots.filter((slot) => !this.includes(slot));
  }

  /** Starts the pre-copy for `ring`; `undefined` cancels the current one. Returns whether a new one began. */
  begin(ring: Ring | undefined, now: Now): boolean {
    if (ring?.id === this.#ring?.id) return false;
    const preCopied = this.#preCopiedRingId === "" ? undefined : this.#ring;
    this.#ring = ring;
    this.copy = undefined;
    this.#preCopiedRingId = "";
    if (ring === undefined) return false;
    this.#latestRingId = ring.id;
    const { slots, view } = this.#parts;
    // Skip slots that this node holds, is copying under the current ring, or has copied for the last plan.
    const gained = slots.gainedUnder(ring, view.self);
    const wanted =
      preCopied === undefined ? gained : gained.filter((slot) => !preCopied.isReplica(slot, view.self));
    this.#slots = wanted.length;
    this.#sinceMs = now.monoMs;
    this.copy = new SlotCopyJob(this.#parts, {
      ringId: ring.id,
      kind: "preCopy",
      slots: wanted,
      candidates: (slot) => this.#holders.of(slot, view.ring, view.ring),
      // Warm-up compares the slot with enough replicas before it is in sync.
      needed: () => 1,
    });
    return true;
  }

  /** Ends the pre-copy if its planned ring has now taken effect. */
  ringChanged(now: Now): void {
    if (this.#ring?.id === this.#parts.view.ring?.id) this.begin(undefined, now);
    this.#latestRingId = this.#ring?.id ?? "";
  }

  /** Stores a write to a slot that is being pre-copied, so that little is left to copy at the ring change. */
  written(entry: Entry, now: Now): void {
    const slot = slotOfKey(entry.key);
    if (!this.includes(slot)) return;
    const { clock, store } = this.#parts;
    clock.observe(entry.version, now.wallMs);
    // Not `cold`: new keys would skip the small eviction queue, and push keys in use out of the main one.
    store.merge(slot, entry, now.wallMs);
  }

  advance(now: Now): void {
    if (this.copy === undefined) return;
    this.copy.advance(now);
    if (!this.copy.isDone) return;
    this.copy.notePace(now.monoMs - this.#sinceMs);
    this.copy = undefined;
    this.#preCopiedRingId = this.#ring?.id ?? "";
  }
}
