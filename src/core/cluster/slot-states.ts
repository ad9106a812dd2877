// This node's replica state for each slot.
//
// - `none`: not a replica.
// - `in sync`: a replica whose answers count towards quorums.
// - `warming`: a replica with an incomplete copy. It stores the writes it receives but is in no quorum.
// - `former`: in sync under an earlier ring, and no longer a replica. Other nodes may copy from it until all
//   members have copied their slots for the current ring.
//
// Why acknowledged writes survive (N replicas, W = floor(N / 2) + 1, reads ask W):
// 1. W in-sync replicas of one ring hold an acknowledged write. So at most N - W in-sync replicas lack it.
// 2. A ring change adds no in-sync replica by itself. A new replica first copies from N - W + 1 members that
//    were in sync, and one of these has the write. So at most N - W in-sync replicas ever lack the write, and
//    every read quorum includes one that has it.
// 3. No quorum mixes rings, because a replica refuses client writes sent under a different ring.
// 4. If the ring changes again before a new replica has copied, its sources stay the same. They are the
//    slot's replicas in the last ring without the new replica, or in a later ring. Example: the replicas are
//    A B C, then A B D, then A E D. D copies from two of A, B and C, even if the third ring arrives first.
//
// A restarted node does not know which members held a slot under the earlier ring. During a ring change it
// therefore waits until the slot's new replicas have copied the slot, and copies from them. This cannot
// deadlock: the new replicas copy from the earlier ones, and wait only for unreachable members.
//
// An in-sync slot is *flagged for anti-entropy* when another of its replicas disappears, because that
// replica may hold writes that this node lacks. This node still takes part in the slot's quorums, but must
// not answer reads alone until it has compared the slot with the other replicas. Only a comparison that
// starts after the flag was set clears the flag. A slot flagged while it is being copied stays flagged.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { Ring } from "../ring/ring.ts";
import { slotsWith } from "../ring/slots-with.ts";
import { CopiedVersions } from "./copied-versions.ts";
import { CopySenders } from "./copy-senders.ts";

const NONE = 0;
const IN_SYNC = 1;
const WARMING = 2;
const FORMER = 3;

/** How long after a ring change a slot's old replicas may still be asked about a retried write. */
export const RETRY_WINDOW_MS = 1_000;

/** A slot's anti-entropy state: waiting to be compared with other replicas, or being compared. */
const FLAGGED = 1;
const COMPARED = 2;

export class SlotStates {
  readonly #states = new Uint8Array(SLOT_COUNT);
  readonly #repairStates = new Uint8Array(SLOT_COUNT);
  /** For an in-sync slot: since when it has been in sync, in monotonic time. */
  readonly #inSyncSinceMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY);
  /** The former `#inSyncSinceMs` of each slot that this node has lost and not regained. Else Infinity. */
  readonly #heldSinceMs = new Float64Array(SLOT_COUNT).fill(Number.POSITIVE_INFINITY);
  /** Slots that this node gained in a ring change, as opposed to slots that it refills after a restart. */
  readonly #gained = new Uint8Array(SLOT_COUNT);
  /**
   * When this node last coordinated or stored a write or clear of each slot; `undefined` before the first
   * write.
   */
  #writtenMs: Float64Array | undefined;
  #warmingCount = 0;
  #repairCount = 0;
  #gainedCount = 0;
  #lostCount = 0;
  #isShrinking = false;

  /** Covers the slots that were copied under the current ring. */
  readonly copiedVersions = new CopiedVersions();
  readonly copySenders = new CopySenders();
  /** When this node adopted the current ring, in monotonic time. Set by the caller of {@link adopt}. */
  adoptedMs = Number.POSITIVE_INFINITY;
  /** When this node first saw that all members had adopted the current ring and copied their slots. */
  settledMs = Number.POSITIVE_INFINITY;

  /**
   * Whether a ring change reduced the number of replicas, and anti-entropy has not finished since. Until
   * then, this node may lack a write that a removed replica acknowledged.
   */
  get isShrinking(): boolean {
    return this.#isShrinking;
  }

  get warmingCount(): number {
    return this.#warmingCount;
  }

  get repairCount(): number {
    return this.#repairCount;
  }

  /** How many slots this node gained when it adopted the current ring, and has to copy. */
  get gainedCount(): number {
    return this.#gainedCount;
  }

  /** How many hash slots this node held in sync and then lost in the last ring change. */
  get lostCount(): number {
    return this.#lostCount;
  }

  get hasWritten(): boolean {
    return this.#writtenMs !== undefined;
  }

  writtenMs(slot: Slot): number {
    return this.#writtenMs?.[slot] ?? Number.NEGATIVE_INFINITY;
  }

  /** Records a write for a later merge of clusters. The store has no trace of a delete of an absent key. */
  noteWritten(slot: Slot, nowMs: number): void {
    this.#writtenMs ??= new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY);
    this.#writtenMs[slot] = nowMs;
  }

  isInSync(slot: Slot): boolean {
    return this.#states[slot] === IN_SYNC;
  }

  /**
   * Whether this node has been an in-sync replica of the slot since `sinceMs`. If not, it may not know of
   * writes that were overwritten before it copied the slot.
   */
  isInSyncSince(slot: Slot, sinceMs: number): boolean {
    return this.isInSync(slot) && this.#inSyncSinceMs[slot]! <= sinceMs;
  }

  /** Whether this node gained the slot in a ring change (not a restart) and has finished copying it. */
  isNewcomer(slot: Slot): boolean {
    return this.isInSync(slot) && this.#gained[slot] === 1;
  }

  /**
   * Whether this node is still copying the slot's data after a restart, and adopted the current ring before
   * `sinceMs`. If so, it has taken part in none of the slot's quorums since that time.
   */
  isRefillingSince(slot: Slot, sinceMs: number): boolean {
    // A `sinceMs` of 1 means "before this process started". `Math.max` makes the result false in that case.
    return this.isWarming(slot) && !this.isGained(slot) && Math.max(1, this.adoptedMs) < sinceMs;
  }

  /** Whether this node was in sync for the slot from `sinceMs` until a ring change moved it away. */
  wasInSyncUntilLost(slot: Slot, sinceMs: number): boolean {
    return this.#heldSinceMs[slot]! <= sinceMs;
  }

  isWarming(slot: Slot): boolean {
    return this.#states[slot] === WARMING;
  }

  /** Whether this node got the slot through a ring change, as opposed to reloading it after a restart. */
  isGained(slot: Slot): boolean {
    return this.#gained[slot] === 1;
  }

  /** Whether this node gained the slot in a ring change and is still copying it. */
  isFilling(slot: Slot): boolean {
    return this.isWarming(slot) && this.isGained(slot);
  }

  needsRepair(slot: Slot): boolean {
    return this.#repairStates[slot] !== 0;
  }

  /** Whether an anti-entropy comparison of the slot is running, and no further one was requested. */
  isCompared(slot: Slot): boolean {
    return this.#repairStates[slot] === COMPARED;
  }

  /** Whether the slot is in sync and needs no anti-entropy, so that reads need no other replica. */
  canServeAlone(slot: Slot): boolean {
    return this.#states[slot] === IN_SYNC && this.#repairStates[slot] === 0;
  }

  /** Whether other nodes may copy the slot from here: it is in sync, or was so under an earlier ring. */
  isCopySource(slot: Slot): boolean {
    return this.#states[slot] === IN_SYNC || this.#states[slot] === FORMER;
  }

  isForeign(slot: Slot): boolean {
    return this.#states[slot] === NONE || this.#states[slot] === FORMER;
  }

  /** The slots that satisfy the predicate, ascending. */
  where(holds: (slot: Slot) => boolean): readonly Slot[] {
    const slots: Slot[] = [];
    for (let index = 0; index < SLOT_COUNT; index++) if (holds(index as Slot)) slots.push(index as Slot);
    return slots;
  }

  // The next four do the work of `where` without a call per slot, because a ring change waits for them.

  warming(): readonly Slot[] {
    return slotsWith(this.#states, WARMING);
  }

  former(): readonly Slot[] {
    return slotsWith(this.#states, FORMER);
  }

  /** The in-sync slots that need anti-entropy. */
  repairable(): readonly Slot[] {
    const [repairStates, slots]: [Uint8Array, Slot[]] = [this.#repairStates, []];
    for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++)
      if (repairStates[slot] !== 0 && this.#states[slot] === IN_SYNC) slots.push(slot);
    return slots;
  }

  /** The slots of which this node would become a replica under `ring`. */
  gainedUnder(ring: Ring, self: MemberId): readonly Slot[] {
    const [states, places] = [this.#states, ring.placesOf(self)];
    const slots: Slot[] = [];
    for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++)
      if (states[slot] !== IN_SYNC && states[slot] !== WARMING && places[slot] !== 0) slots.push(slot);
    return slots;
  }

  /**
   * Updates this node's replica state for every hash slot when a new ring takes effect.
   *
   * @param isFounding Whether there is no member to copy from: new slots are in sync at once.
   * @param isChange Whether this node knew an earlier ring. False for the first ring after a start.
   * @returns The newly assigned slots to copy. Omits slots for which this node still holds data from an
   * earlier ring. That data must be kept, because it may include entries that other replicas lack.
   */
  adopt(ring: Ring, self: MemberId, isFounding: boolean, isChange = false): readonly Slot[] {
    const added: Slot[] = [];
    this.settledMs = Number.POSITIVE_INFINITY;
    this.copiedVersions.clear();
    this.#gainedCount = 0;
    this.#lostCount = 0;
    const [states, places] = [this.#states, ring.placesOf(self)];
    for (let index = 0; index < SLOT_COUNT; index++) {
      const slot = index as Slot;
      const state = states[slot]!;
      if (places[slot] !== 0) {
        if (state === IN_SYNC || state === WARMING) continue;
        this.#heldSinceMs[slot] = Number.POSITIVE_INFINITY;
        states[slot] = isFounding ? IN_SYNC : WARMING;
        this.#gained[slot] = isChange ? 1 : 0;
        if (isFounding) continue;
        this.#warmingCount++;
        this.#gainedCount++;
        if (state !== FORMER) added.push(slot);
      } else if (state === IN_SYNC) {
        this.#heldSinceMs[slot] = this.#inSyncSinceMs[slot]!;
        this.#set(slot, FORMER);
        this.#lostCount++;
      } else if (state === WARMING) {
        this.#set(slot, NONE);
      }
    }
    return added;
  }

  /** Drops this node's replica state for all slots. */
  reset(): void {
    for (let index = 0; index < SLOT_COUNT; index++) this.#set(index as Slot, NONE);
    this.#heldSinceMs.fill(Number.POSITIVE_INFINITY);
  }

  /**
   * Call when a copy or an anti-entropy comparison of the slot ends. A copied slot becomes in sync. A
   * compared slot loses its anti-entropy flag, unless the flag was set again during the comparison.
   */
  settle(slot: Slot, nowMs: number): void {
    if (this.#states[slot] === WARMING) {
      this.#set(slot, IN_SYNC);
      this.#inSyncSinceMs[slot] = nowMs;
    } else if (this.#repairStates[slot] === COMPARED) {
      this.#setRepairState(slot, 0);
    }
  }

  /** Flags the slot for anti-entropy. Does nothing unless this node is a replica of it. */
  flagForRepair(slot: Slot): void {
    if (!this.isForeign(slot)) this.#setRepairState(slot, FLAGGED);
  }

  /**
   * Schedules anti-entropy for every slot that this node shares with `member`, which has died, restarted or
   * become unreachable. That member may have acknowledged writes that this node lacks.
   */
  flagShared(ring: Ring, member: MemberId): void {
    const [states, repairStates, places] = [this.#states, this.#repairStates, ring.placesOf(member)];
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (places[slot] === 0 || (states[slot] !== IN_SYNC && states[slot] !== WARMING)) continue;
      if (repairStates[slot] === 0) this.#repairCount++;
      repairStates[slot] = FLAGGED;
    }
  }

  /**
   * Schedules anti-entropy for the slots of which this node becomes the first replica. The first replica
   * answers reads alone, so it must fetch any writes that it missed before the ring change.
   */
  flagInherited(from: Ring, to: Ring, self: MemberId): void {
    const [before, places] = [from.placesOf(self), to.placesOf(self)];
    for (let slot = places.indexOf(1); slot !== -1; slot = places.indexOf(1, slot + 1))
      if (before[slot] !== 1) this.flagForRepair(slot as Slot);
  }

  /** Flags all slots for anti-entropy, after a ring change that reduced the number of replicas. */
  flagShrunk(): void {
    for (let index = 0; index < SLOT_COUNT; index++) this.flagForRepair(index as Slot);
    this.#isShrinking = this.#repairCount > 0;
  }

  /** Notes that anti-entropy starts to compare a flagged slot. */
  compare(slot: Slot): void {
    if (this.#repairStates[slot] === FLAGGED) this.#repairStates[slot] = COMPARED;
  }

  /** Stops offering a slot's data to other nodes, if this node is no longer a replica of the slot. */
  releaseFormer(slot: Slot): void {
    if (this.#states[slot] === FORMER) this.#set(slot, NONE);
  }

  #set(slot: Slot, state: number): void {
    const before = this.#states[slot];
    if (before === WARMING) this.#warmingCount--;
    if (state === WARMING) this.#warmingCount++;
    this.#states[slot] = state;
    if (state !== IN_SYNC && this.#repairStates[slot] !== 0) this.#setRepairState(slot, 0);
  }

  #setRepairState(slot: Slot, repairState: number): void {
    const before = this.#repairStates[slot]!;
    this.#repairStates[slot] = repairState;
    this.#repairCount += Math.sign(repairState) - Math.sign(before);
    if (this.#repairCount === 0) this.#isShrinking = false;
  }
}
