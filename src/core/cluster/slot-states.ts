// What this node may say about each slot.
//
// - `none`: it is no replica.
// - `counted`: it is a replica, and its answers count towards quorums.
// - `warming`: it is a replica, but its copy of the slot is not complete. It stores what it is sent, and does
//   not count.
// - `former`: it counted under an earlier ring and is no replica now. Others may copy from it until everybody
//   is settled.
//
// Why this keeps acknowledged writes (N replicas, W = floor(N / 2) + 1, reads ask W):
// 1. An acknowledged write is held by W counted replicas of one ring. So at most N - W counted ones lack it.
// 2. A ring change only takes members out of those that count. A newcomer counts after it has copied from
//    N - W + 1 members that counted, and one of these has the write. So never more than N - W lack it, and
//    every read quorum includes one that has it.
// 3. No quorum mixes rings, because replicas refuse clients' writes under another ring than theirs.
// 4. The ring may change again before a newcomer has copied. Then it copies from the same members as before:
//    those of the ring that it came after, or of a later one.
//
//    ring 1: A B C     ring 2: A B D     ring 3: A E D
//    D comes with ring 2 and copies from two of A, B, C. It still does when ring 3 comes first.
//
// A node that restarts knows no ring before the present one, and so no former replica. Until everybody is
// settled, the members that gained the slot may be the only others that will hold what it lost. So it waits
// for them. They ask the former replicas and wait for nobody but the absent, so nobody waits in a circle,
// however many have restarted.
//
// A counted slot can be *doubtful*: a member has vanished that may have acknowledged writes without this
// node. The slot still counts, because quorums cover for it. But this node must not answer for it alone until
// it has compared it with the others. The comparison has to begin after the doubt arose: an earlier one may
// have asked too early. A warming slot keeps its doubt for when it counts.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { Ring } from "../ring/ring.ts";

const NONE = 0;
const COUNTED = 1;
const WARMING = 2;
const FORMER = 3;

/** Whether a slot is doubtful, or doubtful and being compared since the last doubt. */
const DOUBTED = 1;
const COMPARED = 2;

/** The state of every slot on this node. */
export class SlotStates {
  readonly #states = new Uint8Array(SLOT_COUNT);
  readonly #doubtful = new Uint8Array(SLOT_COUNT);
  /** For a counted slot: since when it has counted, in monotonic time. */
  readonly #countedSinceMs = new Float64Array(SLOT_COUNT).fill(Number.NEGATIVE_INFINITY);
  /**
   * For slots that the present ring took from this node: since when they had counted. Infinity for all
   * others.
   */
  readonly #heldSinceMs = new Float64Array(SLOT_COUNT).fill(Number.POSITIVE_INFINITY);
  /** Slots that are warming because a ring change gave them to this node, and not because it forgot them. */
  readonly #gained = new Uint8Array(SLOT_COUNT);
  #warmingCount = 0;
  #repairCount = 0;
  #gainedCount = 0;
  #lostCount = 0;

  /** When this node adopted the present ring, in monotonic time. Set by the caller of {@link adopt}. */
  adoptedMs = Number.POSITIVE_INFINITY;
  /**
   * When all members were first seen settled on it: from then on no write completes under an earlier ring.
   */
  settledMs = Number.POSITIVE_INFINITY;

  get warmingCount(): number {
    return this.#warmingCount;
  }

  get repairCount(): number {
    return this.#repairCount;
  }

  /** How many slots the present ring gave to this node that are not filled yet. */
  get gainedCount(): number {
    return this.#gainedCount;
  }

  /** How many slots that had counted the present ring took from this node. */
  get lostCount(): number {
    return this.#lostCount;
  }

  counts(slot: Slot): boolean {
    return this.#states[slot] === COUNTED;
  }

  /**
   * Whether the slot counts, and has since `sinceMs`. What was copied before says nothing of writes that had
   * been overwritten.
   */
  countsSince(slot: Slot, sinceMs: number): boolean {
    return this.counts(slot) && this.#countedSinceMs[slot]! <= sinceMs;
  }

  /** Whether the slot counts, and came to this node with a ring change. Then this node has never lost it. */
  isNewcomer(slot: Slot): boolean {
    return this.counts(slot) && this.#gained[slot] === 1;
  }

  /** Whether this node has been refilling the slot after a restart ever since `sinceMs`, under one ring. */
  isRefillingSince(slot: Slot, sinceMs: number): boolean {
    // 1 stands for any instant before this process began.
    return this.isWarming(slot) && !this.isGained(slot) && Math.max(1, this.adoptedMs) < sinceMs;
  }

  /** Whether the present ring took the slot from this node, where it had counted since `sinceMs`. */
  countedUntilLost(slot: Slot, sinceMs: number): boolean {
    return this.#heldSinceMs[slot]! <= sinceMs;
  }

  isWarming(slot: Slot): boolean {
    return this.#states[slot] === WARMING;
  }

  /** Whether the slot is warming because a ring change gave it to this node. */
  isGained(slot: Slot): boolean {
    return this.#gained[slot] === 1;
  }

  /**
   * Whether the slot was gained and is not filled. This node knows who held it before, so it waits for no
   * other newcomer.
   */
  isFilling(slot: Slot): boolean {
    return this.isWarming(slot) && this.isGained(slot);
  }

  needsRepair(slot: Slot): boolean {
    return this.#doubtful[slot] !== 0;
  }

  /** Whether a doubtful slot is being compared, and nothing has made it doubtful since then. */
  isCompared(slot: Slot): boolean {
    return this.#doubtful[slot] === COMPARED;
  }

  /** Whether this node may answer for the slot alone. */
  isTrusted(slot: Slot): boolean {
    return this.#states[slot] === COUNTED && this.#doubtful[slot] === 0;
  }

  /** Whether others may copy the slot from here. */
  isEntitled(slot: Slot): boolean {
    return this.#states[slot] === COUNTED || this.#states[slot] === FORMER;
  }

  /** Whether nothing of the slot has to be kept. */
  isForeign(slot: Slot): boolean {
    return this.#states[slot] === NONE || this.#states[slot] === FORMER;
  }

  /** The slots of which something holds, ascending. */
  where(holds: (slot: Slot) => boolean): readonly Slot[] {
    const slots: Slot[] = [];
    for (let index = 0; index < SLOT_COUNT; index++) if (holds(index as Slot)) slots.push(index as Slot);
    return slots;
  }

  /**
   * Moves every slot to its state under the next ring.
   *
   * @param isFounding Whether there is nobody to copy from: new slots count at once.
   * @param isChange Whether this node knew a ring before, so that it has never lost what it gains
   * ({@link isNewcomer}).
   * @returns The slots that are new here. Some may come back while this node is still a source for them: of
   * those it holds what others may lack.
   */
  adopt(ring: Ring, self: MemberId, isFounding: boolean, isChange = false): readonly Slot[] {
    const added: Slot[] = [];
    this.settledMs = Number.POSITIVE_INFINITY;
    this.#gainedCount = 0;
    this.#lostCount = 0;
    for (let index = 0; index < SLOT_COUNT; index++) {
      const slot = index as Slot;
      const state = this.#states[slot]!;
      const isReplica = ring.isReplica(slot, self);
      const isLost = state === COUNTED && !isReplica;
      this.#heldSinceMs[slot] = isLost ? this.#countedSinceMs[slot]! : Number.POSITIVE_INFINITY;
      if (isReplica) {
        if (state === COUNTED || state === WARMING) continue;
        this.#set(slot, isFounding ? COUNTED : WARMING);
        this.#gained[slot] = Number(isChange);
        if (isFounding) continue;
        this.#gainedCount++;
        if (state !== FORMER) added.push(slot);
      } else if (isLost) {
        this.#set(slot, FORMER);
        this.#lostCount++;
      } else if (state === WARMING) {
        this.#set(slot, NONE);
      }
    }
    return added;
  }

  /** Makes this node a replica of nothing. */
  reset(): void {
    for (let index = 0; index < SLOT_COUNT; index++) this.#set(index as Slot, NONE);
    this.#heldSinceMs.fill(Number.POSITIVE_INFINITY);
  }

  /**
   * A warming slot is filled, or a doubtful one was compared. That settles what was doubted before the
   * comparison began.
   */
  settle(slot: Slot, nowMs: number): void {
    if (this.#states[slot] === WARMING) {
      this.#set(slot, COUNTED);
      this.#countedSinceMs[slot] = nowMs;
    } else if (this.#doubtful[slot] === COMPARED) {
      this.#setRepairState(slot, 0);
    }
  }

  /**
   * From now on this node says nothing of what began before, where it has to have been there all the time.
   */
  countAnew(slot: Slot, nowMs: number): void {
    if (this.counts(slot)) this.#countedSinceMs[slot] = nowMs;
  }

  /** Makes the slot doubtful. Does nothing unless this node is a replica of it. */
  flagForRepair(slot: Slot): void {
    if (!this.isForeign(slot)) this.#setRepairState(slot, DOUBTED);
  }

  /**
   * Makes every slot that is shared with the member doubtful. It is gone, and may have acknowledged writes
   * with others that this node lacks.
   */
  flagShared(ring: Ring, member: MemberId): void {
    for (let index = 0; index < SLOT_COUNT; index++) {
      const slot = index as Slot;
      if (ring.isReplica(slot, member)) this.flagForRepair(slot);
    }
  }

  /**
   * Makes the slots doubtful of which this node becomes the first replica. It answers for them alone from now
   * on, and may have missed what the first replica before it acknowledged. A node that was first already, or
   * is not first now, is asked for no more than it knows.
   */
  flagInherited(from: Ring, to: Ring, self: MemberId): void {
    for (let index = 0; index < SLOT_COUNT; index++) {
      const slot = index as Slot;
      if (to.ownerOf(slot) === self && from.ownerOf(slot) !== self) this.flagForRepair(slot);
    }
  }

  /** Notes that the comparison of a doubtful slot begins. */
  compare(slot: Slot): void {
    if (this.#doubtful[slot] === DOUBTED) this.#setRepairState(slot, COMPARED);
  }

  /** Ends this node's role as a source for slots of an earlier ring. */
  releaseFormer(slot: Slot): void {
    if (this.#states[slot] === FORMER) this.#set(slot, NONE);
  }

  #set(slot: Slot, state: number): void {
    const before = this.#states[slot];
    if (before === WARMING) this.#warmingCount--;
    if (state === WARMING) this.#warmingCount++;
    this.#states[slot] = state;
    if (state !== COUNTED) this.#setRepairState(slot, 0);
  }

  #setRepairState(slot: Slot, flagForRepair: number): void {
    const before = this.#doubtful[slot]!;
    this.#doubtful[slot] = flagForRepair;
    this.#repairCount += Math.sign(flagForRepair) - Math.sign(before);
  }
}
