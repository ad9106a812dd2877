// Paces a copy job with one window of bytes and one share of time.
//
// - The *window* limits the bytes that the pulls in flight are expected to bring. It is delay-based, as in
//   LEDBAT (RFC 6817). A source's fastest reply gives the round-trip time, and whatever a reply took beyond
//   that was work or queueing. The window shrinks while that delay is above a target, and otherwise grows. So
//   a call waits about as long behind a copy on any link or machine, and distance does not slow the copy.
// - While either node has clients, the job takes only a *share* of the time: it pauses after each reply, for
//   a multiple of the delay beyond the target. If they wait (`node/admission-control.ts`), all delay counts.
// - That share is each job's own, so several jobs on shared cores can still take them all. A pre-copy
//   protects no data, and also *backs off*: a further pause for each slot doubles while calls wait, and else
//   decays. A late reply shows that calls wait too, because a node does not see its own wait for a core.
//
// With clients, the target depends on the expected size of the copy. A small copy or a comparison ends soon
// even at a gentle pace, and its code is cold. Only a large copy is worth making calls wait.

import { invariant } from "../../base/invariants.ts";
import { SLOTS_MAX } from "../messages/limits.ts";
import type { ClientLoad } from "../messages/replicas.ts";

/** Background work slows down at this queueing delay. At 10 ms, a minor garbage collection would cause it. */
export const YIELD_MS = 20;
/** A window has room for this many full pulls: one is answered, one travels and one is stored. */
const PULLS_PER_WINDOW = 3;
/** A smaller window would spend most of its time on round trips. A larger one would overfill replies. */
const WINDOW_BYTES_MIN = 192 * 1024;
const WINDOW_BYTES_MAX = 1_280 * 1024;
/** A pull counts as at least this share of the window, because its slots may be larger than expected. */
const PULL_SHARE_MIN = 1 / 16;
/** Comparing a slot takes about as long as copying this many bytes. */
const SLOT_BYTES = 256;
const PULL_SLOTS_MAX = SLOTS_MAX;
/** The first pulls are small, to measure the round-trip time and the size of slots. */
const FIRST_SLOTS = 4;
const TARGET_DELAY_MS_MAX = 20;
/** The target rises by a millisecond with each such amount that the job is expected to copy. */
const BYTES_PER_TARGET_MS = 2 * 1024 * 1024;
/** The pause as a multiple of the delay, which leaves a busy node two thirds of its time. */
const PAUSE_PER_DELAY = 2;
/** A longer pause would answer a stall rather than load. */
const PAUSE_MS_MAX = 100;
/** The longest further pause for a slot. It bounds what backing off adds to a copy of all slots: 8 s. */
const SLOT_PAUSE_MS_MAX = 0.5;
/** With this decay, the pause is steady if one reply in five is late. */
const SLOT_PAUSE_DECAY = 0.85;

export interface PacedReply {
  /** The size of its records, and the number of slots that it completes. */
  readonly bytes: number;
  readonly slots: number;
  /** How much longer it took than the source's fastest reply. */
  readonly delayMs: number;
  /** The loads of the nodes whose clients the job must leave time to. */
  readonly loads: readonly ClientLoad[];
  /** Whether a stopping member waits for the job, which then only backs off. */
  readonly isHurried?: boolean;
}

export type Pace = Pick<CopyPacer, "nextMs" | "pullsPerSource" | "slotsWanted">;

/** For slots without a quorum. Their calls are waiting, so a smaller window would only prolong the wait. */
export const UNPACED: Pace = {
  nextMs: Number.NEGATIVE_INFINITY,
  pullsPerSource: 2,
  slotsWanted: PULL_SLOTS_MAX,
};

export class CopyPacer {
  readonly #jobSlots: number;
  readonly #isDeferrable: boolean;
  #slotPauseMs = 0;
  #windowBytes = WINDOW_BYTES_MIN;
  #inFlightBytes = 0;
  #copiedBytes = 0;
  #answeredSlots = 0;
  /** The expected size of a slot, from the last reply. */
  #slotBytes = WINDOW_BYTES_MIN / PULLS_PER_WINDOW / FIRST_SLOTS;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(jobSlots: number, { isDeferrable = false } = {}) {
    this.#isDeferrable = isDeferrable;
    this.#jobSlots = jobSlots;
  }

  /** When the next pull may be sent (monotonic ms); `Infinity` while the window is full. */
  get nextMs(): number {
    const isFull = this.#inFlightBytes >= this.#windowBytes * (1 - 0.5 / PULLS_PER_WINDOW);
    return isFull ? Number.POSITIVE_INFINITY : this.#pausedUntilMs;
  }

  /** With two, one is answered while one is stored. With three, a stalled source could fill the window. */
  get pullsPerSource(): number {
    return this.#windowBytes > WINDOW_BYTES_MIN ? 2 : 1;
  }

  /** How many slots the next pull should ask for. */
  get slotsWanted(): number {
    const slots = Math.floor(this.#windowBytes / PULLS_PER_WINDOW / this.#slotBytes);
    return Math.max(1, Math.min(PULL_SLOTS_MAX, slots));
  }

  /** Takes room in the window for a pull. Returns the bytes to {@link release} when the pull ends. */
  reserve(slots: number): number {
    const bytes = Math.ceil(Math.max(slots * this.#slotBytes, this.#windowBytes * PULL_SHARE_MIN));
    this.#inFlightBytes += bytes;
    return bytes;
  }

  release(bytes: number): void {
    this.#inFlightBytes -= bytes;
    invariant(this.#inFlightBytes >= 0, "a pull leaves the window once");
  }

  answered({ bytes, slots, delayMs, loads, isHurried = false }: PacedReply, nowMs: number): void {
    // One empty slot says little about the next, so the estimate falls gradually unless many were small.
    const seen = SLOT_BYTES + bytes / Math.max(1, slots);
    this.#slotBytes = Math.max(seen, this.#slotBytes / (1 + slots));
    this.#copiedBytes += bytes;
    this.#answeredSlots += slots;
    const expectedBytes = this.#copiedBytes * Math.max(1, this.#jobSlots / (1 + this.#answeredSlots));
    const isIdle = loads.every((load) => load === "idle");
    const targetMs = Math.min(TARGET_DELAY_MS_MAX, isIdle ? Infinity : expectedBytes / BYTES_PER_TARGET_MS);
    // Each of a window's replies reports the same delay, so each makes only a part of the change.
    const change =
      Math.max(0.5, delayMs === 0 ? 2 : Math.min(2, targetMs / delayMs)) ** (1 / PULLS_PER_WINDOW);
    // A slow first reply hides the delay of the next ones, so the target also limits the window directly.
    const bytesMax = (WINDOW_BYTES_MAX * targetMs) / TARGET_DELAY_MS_MAX;
    this.#windowBytes = Math.max(WINDOW_BYTES_MIN, Math.min(bytesMax, this.#windowBytes * change));
    const excessMs = isIdle ? 0 : Math.max(0, delayMs - (loads.includes("busy") ? 0 : targetMs));
    if (this.#isDeferrable && (excessMs >= YIELD_MS || loads.includes("busy")))
      this.#slotPauseMs = Math.min(SLOT_PAUSE_MS_MAX, Math.max(SLOT_PAUSE_MS_MAX / 4, 2 * this.#slotPauseMs));
    else this.#slotPauseMs *= SLOT_PAUSE_DECAY;
    // Timers round up to whole milliseconds.
    const pauseMs = isHurried ? 0 : Math.min(PAUSE_MS_MAX, Math.floor(PAUSE_PER_DELAY * excessMs));
    const backedOffMs = Math.max(this.#pausedUntilMs, nowMs) + Math.floor(slots * this.#slotPauseMs);
    this.#pausedUntilMs = Math.max(backedOffMs, nowMs + pauseMs);
  }

  timedOut(): void {
    this.#windowBytes = WINDOW_BYTES_MIN;
  }
}
