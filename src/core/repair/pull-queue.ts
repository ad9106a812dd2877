// The copying node's state for one source: the queue of slots to pull from it, and the pacing.
//
// One pull is in flight at a time (stop-and-wait), for ascending slots. Pacing is delay-based congestion
// control, as in LEDBAT (RFC 6817): if a reply takes longer than the fastest one, the extra time was spent
// queued behind client requests. So pauses grow with that delay, and an idle cluster copies at full speed.
// Delay shrinks a pull only if clients wait for its slots. Otherwise smaller pulls would only add requests:
// the source limits the size of a reply anyway.
//
// If the source is serving clients, the next pull from it waits a few times as long as the last one took. If
// the copying node is serving clients, all its pulls wait. So clients get most of each node's time, even
// before any delay is measured. A reply with little data took little work, so the pause after it is shorter.
//
// A reply without entries is followed by a short pause at most. Delaying anti-entropy would cost more than it
// saves, because every read of a slot must ask other replicas until that slot has been compared.
//
// A reply may stop in the middle of a slot. The next pull resumes after the last key received.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";

/**
 * The initial and the maximum number of slots per pull request. Pulls start small because the peer's speed is
 * unknown. With more than the maximum, comparing the slots' digests would delay clients on both nodes.
 */
const SLOTS_START = 64;
const SLOTS_MAX = 256;
/** A pull asks for at least this many slots, even if the last reply had room for only part of one slot. */
const SLOTS_USEFUL_MIN = 4;
/** A reply that is at most this much slower than the fastest one causes no pause. It is only jitter. */
const DELAY_MS_QUIET = 4;
/** A reply that is this much slower than the fastest one lengthens the pause between pulls. */
const DELAY_MS_BUSY = 12;
/** If an urgent pull (clients wait for its slots) takes longer than this, the next pull is smaller. */
const URGENT_PULL_MS_MAX = 40;
/** With less data per slot, a pull mostly compares digests, and a smaller pull would hardly be faster. */
const LIGHT_SLOT_BYTES = 1_024;
const PAUSE_MS_MAX = 250;
/**
 * Throttles copying while clients are served: after each request, copying pauses for a multiple of the time
 * that the request took. The multiple starts at the maximum. Fast replies lower it, and slow ones raise it. A
 * lower minimum would raise client latency (`npm run bench:rebalance`).
 */
const REST_SHARE_MIN = 5;
const REST_SHARE_MAX = 12;
const REST_SHARE_STEP = 0.9;
/** A copy that has run for this long holds up a deploy, so fast replies lower the multiple further. */
const LONG_COPY_MS = 5_000;
const LONG_REST_SHARE_MIN = 1;
/** The pause after a reply is proportional to the reply's size, up to this size. */
const FULL_REPLY_BYTES = 64 * 1024;
const PAUSE_SCALE_MIN = 0.1;

/** The `SLOT_` constants give a slot's copy status at one source. `SLOT_UNKNOWN`: not requested yet. */
export const SLOT_UNKNOWN = 0;
export const SLOT_COPIED = 1;
export const SLOT_NO_AUTHORITY = 2;
/** The slot is queued for a pull from the source, or is being pulled. */
const SLOT_QUEUED = 3;
/** Request the slot again later: the peer is still copying it, or an entry could not be stored here. */
export const SLOT_LATER = 4;

/** The properties of a pull reply that determine the size and timing of the next pull. */
interface Answer {
  readonly slotsDone: number;
  /** Whether to pause for `restMs` before the next pull. True if the peer is busy and no slot is urgent. */
  readonly rests: boolean;
  /** The size of the reply's entries. */
  readonly bytes?: number;
  /** The cost of comparing the slots' digests, as an equivalent number of bytes copied. */
  readonly comparedBytes?: number;
}

export interface Asked {
  readonly id: number;
  readonly slots: readonly Slot[];
  readonly sentMs: number;
}

/** Queues and paces the pulls from one member. Bounded: each slot is queued at most once. */
export class PullQueue {
  readonly member: MemberId;
  readonly status = new Uint8Array(SLOT_COUNT);
  /** `isUsable`: the member is reachable. `isMember`: the member may return, so it is worth waiting for. */
  isUsable = false;
  isMember = false;
  asked: Asked | undefined;
  /** For a partly received slot: the last key received ("" for none), and all keys received so far. */
  after = "";
  partialKeys = new Set<string>();
  /** For a partly received slot: when it was first requested, and this node's newest version in it then. */
  partialStart: { readonly askedMs: number; readonly newest: number } | undefined;
  /** Slots with a received entry that could not be stored yet. */
  readonly refused = new Set<Slot>();
  /** The next pull may be sent from this instant on (monotonic ms). */
  nextMs = Number.NEGATIVE_INFINITY;
  /** The pause between the last reply and the next pull, if clients are being served. */
  restMs = 0;
  readonly #isUrgent: (slot: Slot) => boolean;
  #restShare = REST_SHARE_MAX;
  #todo: Slot[] = [];
  #head = 0;
  /** How many slots were moved to the front of the queue since the last pull was sent. */
  #promoted = 0;
  #slotsMax = SLOTS_START;
  /** An estimate of how many slots fit into one reply. Requesting more would compute digests in vain. */
  #slotsUseful = SLOTS_MAX;
  /** Whether the last reply had little data, as in the final pass after a pre-copy. */
  #isLight = false;
  #firstAskedMs: number | undefined;
  #quickestMs = Number.POSITIVE_INFINITY;

  /** @param isUrgent Whether client requests are waiting for the slot. */
  constructor(member: MemberId, isUrgent: (slot: Slot) => boolean = () => false) {
    this.member = member;
    this.#isUrgent = isUrgent;
  }

  get hasWork(): boolean {
    return this.#head < this.#todo.length;
  }

  queue(slot: Slot): void {
    this.status[slot] = SLOT_QUEUED;
    this.#todo.push(slot);
  }

  /** Moves a queued slot into the next pull, and ends the pause before that pull. */
  promote(slot: Slot): void {
    if (this.status[slot] !== SLOT_QUEUED) return;
    const todo = this.#todo;
    const front = this.#head + (this.asked?.slots.length ?? Number(this.after !== "")) + this.#promoted;
    const index = todo.indexOf(slot, front);
    if (index === -1) return;
    [todo[front], todo[index]] = [slot, todo[front]!];
    this.#promoted++;
    this.nextMs = Number.NEGATIVE_INFINITY;
  }

  /**
   * The next slots to request from this member, in ascending order as the protocol requires. Slots that
   * clients are waiting for are never requested together with other slots. All returned slots stay queued
   * until {@link taken} removes them.
   */
  next(): readonly Slot[] {
    // If clients are waiting for some slots, request only those, so that the reply comes sooner. But light
    // pulls stay full: under steady load some slot is always awaited, and the others would never be reached.
    const isNarrow = this.#promoted > 0 && !this.#isLight;
    const sizeMax = isNarrow ? this.#promoted + Number(this.after !== "") : this.#slotsUseful;
    this.#promoted = 0;
    const todo = this.#todo;
    const head = this.#head;
    const first = todo[head]!;
    const isUrgent = this.#isUrgent(first);
    const endMax = Math.min(todo.length, head + Math.min(this.#slotsMax, sizeMax));
    let end = head + 1;
    while (end < endMax && this.#isUrgent(todo[end]!) === isUrgent) end++;
    const slots = todo.slice(head, end).sort((a, b) => a - b);
    // A partly received slot must stay first, because the resume key (`after`) applies to the first slot.
    const from = this.after === "" ? 0 : slots.indexOf(first);
    const ordered = [...slots.slice(from), ...slots.slice(0, from)];
    for (const [index, slot] of ordered.entries()) todo[head + index] = slot;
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
    this.asked = undefined;
    this.refused.clear();
    this.#forgetPartial();
    return slots;
  }

  /** Updates the pacing after a reply: the size of the next pull, and the pause before it. */
  answered(
    { slots, sentMs }: Asked,
    { slotsDone, rests, bytes = FULL_REPLY_BYTES, comparedBytes = 0 }: Answer,
    nowMs: number,
  ): void {
    const tookMs = nowMs - sentMs;
    this.#isLight = bytes < slotsDone * LIGHT_SLOT_BYTES;
    const isWhole = slotsDone >= slots.length;
    this.#slotsUseful = isWhole
      ? Math.min(SLOTS_MAX, Math.max(this.#slotsUseful, 2 * slots.length))
      : Math.max(SLOTS_USEFUL_MIN, 2 * slotsDone);
    this.#quickestMs = Math.min(this.#quickestMs, tookMs);
    const delayMs = tookMs - this.#quickestMs;
    // A client that needs a slot has to wait for the pull in flight. So if a pull of urgent slots was slow,
    // make the next pull smaller.
    const isSlow = tookMs > URGENT_PULL_MS_MAX && this.#isUrgent(slots[0]!);
    this.#slotsMax = isSlow
      ? Math.max(SLOTS_START, this.#slotsMax >> 1)
      : Math.min(SLOTS_MAX, this.#slotsMax << 1);

    const scale = pauseScale(bytes + comparedBytes);
    const pauseMsMax = pauseScale(bytes) * PAUSE_MS_MAX;
    const pauseMs = delayMs <= DELAY_MS_QUIET || this.#promoted > 0 ? 0 : scale * delayMs;
    this.#firstAskedMs ??= sentMs;
    const restShareMin = nowMs - this.#firstAskedMs < LONG_COPY_MS ? REST_SHARE_MIN : LONG_REST_SHARE_MIN;
    this.#restShare =
      delayMs > DELAY_MS_BUSY
        ? Math.min(REST_SHARE_MAX, 1.5 * this.#restShare)
        : Math.max(restShareMin, REST_SHARE_STEP * this.#restShare);
    this.restMs = Math.min(pauseMsMax, scale * this.#restShare * tookMs);
    this.nextMs = nowMs + Math.max(Math.min(pauseMsMax, pauseMs), rests ? this.restMs : 0);
  }

  #forgetPartial(): void {
    this.after = "";
    this.partialStart = undefined;
    if (this.partialKeys.size > 0) this.partialKeys = new Set();
  }
}

function pauseScale(bytes: number): number {
  return Math.min(1, Math.max(PAUSE_SCALE_MIN, bytes / FULL_REPLY_BYTES));
}
