// Admission control (load shedding) for client requests, based on queueing delay. Every cause of overload
// shows up as delay: too many calls, a slow machine, long garbage collections, another program on the core.
// The shell measures how long each frame waited; this file decides.
//
// As in CoDel, a burst is not overload: delayed frames are admitted as long as some frame now and then is not
// delayed. The node is overloaded when every frame for {@link STANDING_MS} waited longer than
// {@link TARGET_MS} (CoDel's standing queue). CoDel's gradual drops would not be enough, because a rejection
// costs a tenth of an answer. So every frame above the target is rejected until none has been above it for
// {@link CALM_MS}. Clients retry after a pause (`retryAfterMs`), with a smaller window.
//
// A new process runs cold code, and its first thousands of calls take tens of times longer. It tolerates a
// longer burst, since rejecting and retrying would take longer still.
//
// Only clients are rejected. Peer requests belong to calls that were already admitted, and hinted handoff and
// slot transfers back off by themselves while this node is busy.
// Rejected: a limit on calls in flight, which has to be guessed for each machine and mix of calls.
// Source: Nichols and Jacobson, "Controlling queue delay", 2012; Maurer, "Fail at scale", 2015.

/**
 * Milliseconds that a frame may wait. A node that never idles works in turns of this length at most; half
 * would refuse what a minor collection delays, double would make refusals arrive after the 50 ms within which
 * callers are promised them.
 */
export const TARGET_MS = 20;
/**
 * How long the delay must stay above the target: longer than a burst, shorter than a client's first timeout.
 */
export const STANDING_MS = 100;
/** The same while fewer calls than {@link COLD_CALLS} have been taken. */
export const COLD_STANDING_MS = 500;
export const COLD_CALLS = 10_000;
/** Overload ends after this long without a delay above the target. A shorter time would oscillate. */
export const CALM_MS = 1_000;
/** Background work yields for this long after a delay above the target. */
const BUSY_MS = 250;
/** Bounds of the pause that is asked of refused clients. */
const RETRY_MS_MIN = 20;
const RETRY_MS_MAX = 250;

/** Admits or rejects client frames by their queueing delay. Times are monotonic milliseconds. */
export class Admission {
  /** Calls to be taken until the code is warm. */
  #cold: number;
  #standingSinceMs = Number.POSITIVE_INFINITY;
  #lastAboveMs = Number.NEGATIVE_INFINITY;
  #isRefusing = false;

  /** @param coldCalls 0 for a process whose code is warm */
  constructor(coldCalls = COLD_CALLS) {
    this.#cold = coldCalls;
  }

  /** Whether client requests are being shed. */
  get isRefusing(): boolean {
    return this.#isRefusing;
  }

  /** Whether frames were delayed recently, so that hinted handoff and slot transfers should yield. */
  isBusy(nowMs: number): boolean {
    return this.#isRefusing || nowMs - this.#lastAboveMs < BUSY_MS;
  }

  /**
   * Decides on a frame of `calls` calls that waited `waitedMs`. Returns 0 to admit it, or the milliseconds
   * after which its client may retry.
   */
  consider(waitedMs: number, nowMs: number, calls = 1): number {
    if (waitedMs < TARGET_MS) {
      this.#standingSinceMs = Number.POSITIVE_INFINITY;
      this.review(nowMs);
    } else {
      this.#lastAboveMs = nowMs;
      this.#standingSinceMs = Math.min(this.#standingSinceMs, nowMs);
      const standingMs = this.#cold > 0 ? COLD_STANDING_MS : STANDING_MS;
      if (nowMs - this.#standingSinceMs >= standingMs) this.#isRefusing = true;
      if (this.#isRefusing) return retryAfterMs(waitedMs);
    }
    this.#cold -= calls;
    return 0;
  }

  /** Ends load shedding once the delay has stayed low, even if no frame arrives. */
  review(nowMs: number): void {
    if (this.#isRefusing && nowMs - this.#lastAboveMs >= CALM_MS) this.#isRefusing = false;
  }

  /** Discounts a stall of this process: the delay that it caused says nothing about load. */
  stalled(): void {
    this.#standingSinceMs = Number.POSITIVE_INFINITY;
  }
}

/** Twice the delay, so that the queue has drained by then. */
function retryAfterMs(waitedMs: number): number {
  return Math.round(Math.min(RETRY_MS_MAX, Math.max(RETRY_MS_MIN, 2 * waitedMs)));
}
