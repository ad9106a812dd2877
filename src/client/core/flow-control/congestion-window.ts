// Backpressure: a congestion window that limits the calls in flight on one link to what the node answers
// promptly. Other calls queue in the client, where no attempt timer runs. Attempts that queue at the node
// would time out and be retried, which adds load.
//
// Additive increase, multiplicative decrease (AIMD; Jacobson, "Congestion avoidance and control", 1988), with
// two congestion signals: an overload rejection, and latency far above the unloaded baseline
// (as in TCP Vegas, delay comes before loss). Queueing delay is proportional to the window, so the
// delay tells how far to shrink it. The window shrinks at most once per round trip: attempts sent before the
// last decrease say nothing about the new size.
//
// Up to {@link BATCHING_SIZE}, only a mean delay near the timeout limits the window. A node that is short of
// CPU time is slow however few calls it gets, and smaller batches would only make each call cost more. Single
// replies say little there: the writes of a popular key wait for each other.

/**
 * The initial window, in calls. It doubles with each round trip in which it is used and replies are prompt.
 */
const START = 256;
/** A window of this size carries 2,500 calls/s at a latency of 400 ms. */
const BATCHING_SIZE = 1_024;
/** With a longer mean delay, calls would time out, so the window may shrink to the size below. */
const LONG_DELAY_MS = 400;
const LONG_DELAY_SIZE = 128;
/** The smallest congestion window, in calls. */
const SIZE_MIN = 16;
/** The largest window: half of the requests that a node allows in flight on one connection. */
export const WINDOW_MAX = 8_192;
/** The factor by which the congestion window shrinks after an overload rejection. */
const AFTER_REFUSAL = 0.7;
const AFTER_DELAY_MAX = 0.85;
const AFTER_DELAY_MIN = 0.3;
/** A reply that exceeds the unloaded latency by this much is a sign of congestion. */
const DELAY_MS = 80;
/** The window stops growing when latency is this far above the unloaded latency. */
const GROWTH_MS = 40;
/** Additive increase: after its first decrease, the window grows by this many calls per round trip. */
const INCREASE = 8;
/** The unloaded (baseline) latency is the lowest one seen in the last two periods of this length. */
const BASE_LIFE_MS = 30_000;
/** The cap on the unloaded latency estimate, so that a long overload is not mistaken for a slow network. */
const BASE_MS_MAX = 200;
/** The number of replies over which latency is averaged. */
const ANSWERS_REMEMBERED = 64;

/** The congestion window of one link. Times are monotonic milliseconds. */
export class CongestionWindow {
  #size = START;
  /** Slow-start threshold: below this size the congestion window grows exponentially, above it linearly. */
  #threshold = WINDOW_MAX;
  #grownMs = Number.NEGATIVE_INFINITY;
  #cutMs = Number.NEGATIVE_INFINITY;
  #baseMs = Number.POSITIVE_INFINITY;
  #olderBaseMs = Number.POSITIVE_INFINITY;
  #baseSinceMs = Number.NEGATIVE_INFINITY;
  #answerMs = 1;

  /** Calls that may be in flight, from 16 to 8,192. */
  get size(): number {
    return Math.floor(this.#size);
  }

  /** The baseline (unloaded) latency, at most 200 ms. */
  get baseMs(): number {
    return Math.min(this.#baseMs, this.#olderBaseMs, BASE_MS_MAX);
  }

  /** Estimates the milliseconds needed to answer this many calls at the current rate. */
  drainMs(calls: number, nowMs: number): number {
    const windows = calls / this.#size;
    const isDoubling = this.#size < this.#threshold && nowMs - this.#grownMs < this.baseMs + GROWTH_MS;
    return this.#answerMs * (isDoubling ? Math.log2(1 + windows) : windows);
  }

  /** Adjusts the window after a reply. `ownMs` is the part of the latency that local lag may explain. */
  answered(sentMs: number, inFlight: number, nowMs: number, ownMs = 0): void {
    const ms = nowMs - sentMs;
    this.#answerMs += (ms - this.#answerMs) / ANSWERS_REMEMBERED;
    if (nowMs - this.#baseSinceMs > BASE_LIFE_MS) {
      this.#olderBaseMs = this.#baseMs;
      this.#baseMs = ms;
      this.#baseSinceMs = nowMs;
    } else if (ms < this.#baseMs) {
      this.#baseMs = ms;
    }
    const excessMs = ms - this.baseMs;
    const nodeDelayMs = excessMs - ownMs;
    const meanDelayMs = this.#answerMs - this.baseMs - ownMs;
    // Lag in this process is not congestion: it never shrinks the window, but it does stop the growth.
    if (meanDelayMs > LONG_DELAY_MS)
      this.#slowDown(sentMs, LONG_DELAY_MS / meanDelayMs, LONG_DELAY_SIZE, nowMs);
    else if (excessMs < GROWTH_MS || this.#size < BATCHING_SIZE) this.#grow(inFlight, nowMs);
    else if (nodeDelayMs > DELAY_MS) this.#slowDown(sentMs, DELAY_MS / nodeDelayMs, BATCHING_SIZE, nowMs);
  }

  #slowDown(sentMs: number, share: number, sizeMin: number, nowMs: number): void {
    if (this.#size <= sizeMin) return;
    const factor = Math.max(AFTER_DELAY_MIN, Math.min(AFTER_DELAY_MAX, share));
    this.#cut(sentMs, Math.max(sizeMin, this.#size * factor), nowMs);
    // A long delay often passes within a second, so the window regains its initial size in one round trip.
    this.#threshold = Math.max(START, this.#threshold);
  }

  /** Shrinks the window after the node rejected a call as overloaded, or was too busy to answer it. */
  refused(sentMs: number, nowMs: number): void {
    this.#cut(sentMs, Math.max(SIZE_MIN, this.#size * AFTER_REFUSAL), nowMs);
  }

  #grow(inFlight: number, nowMs: number): void {
    const isUsed = 2 * inFlight >= this.#size;
    // Grow the window only if at least half of it is in use: light load does not prove that more would fit.
    if (!isUsed) return;
    this.#grownMs = nowMs;
    const increase = this.#size < this.#threshold ? 1 : INCREASE / this.#size;
    this.#size = Math.min(WINDOW_MAX, this.#size + increase);
  }

  #cut(sentMs: number, size: number, nowMs: number): void {
    if (sentMs <= this.#cutMs || size >= this.#size) return;
    this.#cutMs = nowMs;
    this.#size = size;
    this.#threshold = this.#size;
  }
}
