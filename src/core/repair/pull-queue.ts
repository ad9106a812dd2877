// The copying node's state for one source: the queue of slots to pull from it, and the pacing.
//
// One pull is in flight at a time, for ascending slots. A reply may stop in the middle of a slot, and the
// next pull then resumes after the last key received.
//
// Pacing is delay-based, as in LEDBAT (RFC 6817). The fastest reply gives the round-trip time. Whatever a
// reply took beyond that was work or queueing on the two nodes, and the pause after it is a multiple of that
// delay. So copying yields to a busy node, but is not slowed further by distance.
// A full reply takes some time even between idle nodes, so its delay counts only beyond a target.
//
// Slots whose copies agree cost a digest each, so one pull settles hundreds. Such pulls pause too: without
// the pause they settle sooner, but double the latency of calls. One digest for a range of slots would be
// smaller, but under load most ranges have a write in flight.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { SLOTS_MAX } from "../messages/limits.ts";
import type { PullReply } from "../messages/replicas.ts";
import type { KeyFingerprints } from "./key-fingerprints.ts";

/** A pull asks for twice the slots that the last reply had room for, within these bounds. */
const SLOTS_MIN = 4;
const USUAL_SLOTS_MAX = 256;
/** Only slots that clients wait for make a pull this large: the protocol's limit. */
const AWAITED_SLOTS_MAX = SLOTS_MAX;
/** The pause after a reply, as a multiple of its delay. Storing the entries uses up about half of it. */
const PAUSE_PER_DELAY = 2;
/** The delay of a full reply that causes no pause. A client's call waits about as long behind it. */
const TARGET_DELAY_MS = 10;
/** A longer pause would answer a stall rather than load. */
const PAUSE_MS_MAX = 100;

/**
 * The most pulls in flight, over all sources. A pull that a client waits for is exempt. A pre-copy that has
 * to pause is the slowest, even for a dead member, because all nodes may copy and be copied from at once.
 */
export const PULLS_MAX = Object.freeze({ preCopy: 1, serving: 3, unthrottled: Number.POSITIVE_INFINITY });

/** The `SLOT_` constants give a slot's copy status at one source. `SLOT_UNKNOWN`: not requested yet. */
export const SLOT_UNKNOWN = 0;
export const SLOT_COPIED = 1;
export const SLOT_NO_AUTHORITY = 2;
/** The slot is queued for a pull from the source, or is being pulled. */
const SLOT_QUEUED = 3;
/** Request the slot again later: the peer is still copying it, or an entry could not be stored here. */
export const SLOT_LATER = 4;

/** A slot that arrives in several replies. */
export interface PartialSlot {
  /** When the slot was first requested. */
  readonly askedMs: number;
  /** This node's newest version in the slot at the first reply. The source may omit keys written later. */
  readonly newest: number;
  readonly keys: KeyFingerprints;
  /** The key hashes that the source has named so far, if the slot is listed. */
  readonly unmatched: number[];
}

export interface Asked {
  readonly id: number;
  readonly slots: readonly Slot[];
  readonly sentMs: number;
  /** Whether further slots were due, for whose fingerprints the pull had no room. */
  readonly isCut?: boolean;
}

/** Queues and paces the pulls from one member. Bounded: each slot is queued at most once. */
export class PullQueue {
  readonly member: MemberId;
  readonly status = new Uint8Array(SLOT_COUNT);
  /** `isUsable`: the member is reachable. `isMember`: the member may return, so it is worth waiting for. */
  isUsable = false;
  isMember = false;
  asked: Asked | undefined;
  /** For a partly received slot: the last key received; otherwise "". */
  after = "";
  partial: PartialSlot | undefined;
  /** Slots with a received entry that could not be stored yet. */
  readonly refused = new Set<Slot>();
  /** The queued slots whose fingerprints the source has asked for. */
  readonly differing = new Set<Slot>();
  /** The next pull may be sent from this instant on (monotonic ms). */
  nextMs = Number.NEGATIVE_INFINITY;
  readonly #isUrgent: (slot: Slot) => boolean;
  #todo: Slot[] = [];
  #head = 0;
  /** The queued slots that clients are waiting for. The next pull starts with them. */
  readonly #promoted = new Set<Slot>();
  /** An estimate of how many slots fit into one reply. Requesting more would compute digests in vain. */
  #slotsUseful = USUAL_SLOTS_MAX;
  /** Whether the last reply had no room for all requested slots. */
  #wasFull = false;
  #quickestMs = Number.POSITIVE_INFINITY;

  /** @param isUrgent Whether client requests are waiting for the slot. */
  constructor(member: MemberId, isUrgent: (slot: Slot) => boolean = () => false) {
    this.member = member;
    this.#isUrgent = isUrgent;
  }

  get hasWork(): boolean {
    return this.#head < this.#todo.length;
  }

  /** Whether a client is waiting for a slot of the next pull. */
  get isAwaited(): boolean {
    return this.#promoted.size > 0;
  }

  queue(slot: Slot): void {
    this.status[slot] = SLOT_QUEUED;
    this.#todo.push(slot);
  }

  /** Puts slots that were just {@link taken} back at the front, to be pulled with their fingerprints. */
  queueDiffering(slots: readonly Slot[]): void {
    for (const slot of slots) this.differing.add(slot);
    this.#todo.splice(this.#head + Number(this.after !== ""), 0, ...slots);
  }

  /** Moves a queued slot into the next pull, and ends the pause before that pull. */
  promote(slot: Slot): void {
    if (this.status[slot] !== SLOT_QUEUED) return;
    this.#promoted.add(slot);
    this.nextMs = Number.NEGATIVE_INFINITY;
  }

  /** Moves the promoted slots behind a partly received one. Returns the size of that front of the queue. */
  #bringForward(): number {
    const todo = this.#todo;
    let front = this.#head + Number(this.after !== "");
    for (const slot of this.#promoted) {
      const index = todo.indexOf(slot, front);
      if (index === -1) continue;
      [todo[front], todo[index]] = [slot, todo[front]!];
      front++;
    }
    this.#promoted.clear();
    return front - this.#head;
  }

  /**
   * The next slots to request from this member, in ascending order as the protocol requires. Slots that
   * clients are waiting for are never requested together with other slots. All returned slots stay queued
   * until {@link taken} removes them.
   */
  next(): readonly Slot[] {
    // A reply ends when it is full, so other slots with much data would crowd out the awaited ones. But light
    // pulls stay whole: under steady load some slot is always awaited, and the others would never be reached.
    const front = this.isAwaited ? this.#bringForward() : 0;
    const useful = Math.min(USUAL_SLOTS_MAX, this.#slotsUseful);
    // The first pull is small, to measure the round-trip time.
    const wanted = this.#quickestMs === Number.POSITIVE_INFINITY ? SLOTS_MIN : useful;
    const sizeMax = front > 0 && this.#wasFull ? front : Math.max(front, wanted);
    const todo = this.#todo;
    const head = this.#head;
    const first = todo[head]!;
    const isUrgent = this.#isUrgent(first);
    const endMax = Math.min(todo.length, head + Math.min(AWAITED_SLOTS_MAX, sizeMax));
    let end = head + 1;
    while (end < endMax && (end < head + front || this.#isUrgent(todo[end]!) === isUrgent)) end++;
    const slots = todo.slice(head, end).sort((a, b) => a - b);
    // A partly received slot must stay first, because the resume key (`after`) applies to the first slot.
    const from = this.after === "" ? 0 : slots.indexOf(first);
    for (let index = 0; index < slots.length; index++)
      todo[head + index] = slots[(from + index) % slots.length]!;
    return slots.slice(from);
  }

  /** Makes a slot that the source could not serve yet eligible for another pull. */
  askAgain(slot: Slot): void {
    if (this.status[slot] === SLOT_LATER) this.status[slot] = SLOT_UNKNOWN;
  }

  /** Removes the first `count` slots from the queue. */
  taken(count: number): void {
    this.#head += count;
    if (count > 0) this.#forgetPartial();
    if (this.hasWork) return;
    this.#todo = [];
    this.#head = 0;
  }

  /** Empties the queue and forgets the pull in flight. Returns the queued slots, whose status is reset. */
  giveBack(): readonly Slot[] {
    const slots = this.#todo.slice(this.#head);
    for (const slot of slots) this.status[slot] = SLOT_UNKNOWN;
    this.#todo = [];
    this.#head = 0;
    this.#promoted.clear();
    this.asked = undefined;
    this.refused.clear();
    this.differing.clear();
    this.#forgetPartial();
    return slots;
  }

  /** Sizes the next pull after a reply. Returns the pause that is due if clients are served. */
  answered(
    { slots, sentMs, isCut = false }: Asked,
    { slotsDone }: Pick<PullReply, "slotsDone">,
    nowMs: number,
  ): number {
    this.asked = undefined;
    this.#wasFull = isCut || slotsDone < slots.length;
    this.#slotsUseful = Math.max(this.#wasFull ? SLOTS_MIN : this.#slotsUseful, 2 * slotsDone);
    const tookMs = nowMs - sentMs;
    this.#quickestMs = Math.min(this.#quickestMs, tookMs);
    const delayMs = Math.max(0, tookMs - this.#quickestMs - (this.#wasFull ? TARGET_DELAY_MS : 0));
    // Timers round up to whole milliseconds.
    return Math.min(PAUSE_MS_MAX, Math.floor(PAUSE_PER_DELAY * delayMs));
  }

  #forgetPartial(): void {
    this.after = "";
    this.partial = undefined;
  }
}
