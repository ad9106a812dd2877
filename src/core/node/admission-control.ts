// Admission control (load shedding) for client requests, based on queueing delay. Every cause of overload
// shows up as delay: too many calls, a slow machine, long garbage collections, another program on the core.
// The I/O layer measures how long each frame waited; this file decides.
//
// As in CoDel, a burst is not overload: delayed frames are admitted as long as some frame now and then is not
// delayed. The node is overloaded when every frame for {@link STANDING_MS} waited longer than
// {@link TARGET_MS} (CoDel's standing queue). CoDel would then raise its drop rate gradually. That sheds too
// little here, because rejecting a call still takes a tenth of the work of answering it. So every frame above
// the target is rejected until none has been above it for {@link CALM_MS}. Clients retry after a pause
// (`retryAfterMs`), with fewer calls in flight.
//
// A new process runs cold code, and its first thousands of calls take tens of times longer. It tolerates a
// longer burst, since a call that is rejected and retried would finish later than one that waits.
//
// A CPU quota pauses a process for most of each 100 ms, which delays frames even if the node keeps up. A
// rejected call would come back, and use the quota twice. So a throttled node has a higher target.
//
// Only clients are rejected. Peer requests belong to calls that were already admitted, and hinted handoff and
// slot transfers back off by themselves while this node is busy.
// Rejected: a limit on calls in flight, which has to be guessed for each machine and mix of calls.
// Source: Nichols and Jacobson, "Controlling queue delay", 2012; Maurer, "Fail at scale", 2015.

/**
 * The acceptable queueing delay of a client's request (the target of the CoDel algorithm). At 10 ms, a minor
 * garbage collection would trigger load shedding. At 40 ms, callers would wait over 50 ms to be rejected.
 */
export const TARGET_MS = 20;
/**
 * The acceptable queueing delay while a CPU quota is throttling the process. It is higher than
 * {@link TARGET_MS} because a request can wait through two throttling pauses even without overload.
 */
export const THROTTLED_TARGET_MS = 200;
/** Load shedding starts only when queueing delay stays above target this long. Short bursts pass. */
export const STANDING_MS = 100;
/** Replaces {@link STANDING_MS} during JIT warm-up, which lasts for the first {@link COLD_CALLS} calls. */
export const COLD_STANDING_MS = 500;
export const COLD_CALLS = 10_000;
/** Load shedding ends once queueing delay has stayed low for this long. A shorter time would flap. */
export const CALM_MS = 1_000;
/** Background work slows down for this long after a client request was queued for too long. */
const BUSY_MS = 250;
/** Bounds of the retry delay that rejected clients are given. */
const RETRY_MS_MIN = 20;
const RETRY_MS_MAX = 250;

/** Admits or rejects client frames by their queueing delay. Times are monotonic milliseconds. */
export class Admission {
  /** How many more calls must be admitted before the JIT warm-up counts as over. */
  #cold: number;
  #standingSinceMs = Number.POSITIVE_INFINITY;
  #lastAboveMs = Number.NEGATIVE_INFINITY;
  #throttledMs = Number.NEGATIVE_INFINITY;
  #isRefusing = false;

  /** @param coldCalls The number of calls that count as JIT warm-up. */
  constructor(coldCalls = COLD_CALLS) {
    this.#cold = coldCalls;
  }

  /** Whether client requests are being shed. */
  get isRefusing(): boolean {
    return this.#isRefusing;
  }

  /** Whether background work should slow down, after recent queueing delay or CPU throttling. */
  isBusy(nowMs: number): boolean {
    return this.#isRefusing || nowMs - Math.max(this.#lastAboveMs, this.#throttledMs) < BUSY_MS;
  }

  /** Decides on a batch of `calls` requests. Returns 0 to admit it, or else the retry delay in ms. */
  consider(waitedMs: number, nowMs: number, calls = 1): number {
    if (waitedMs < (nowMs - this.#throttledMs < CALM_MS ? THROTTLED_TARGET_MS : TARGET_MS)) {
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

  /** Ignores the queueing delay caused by a pause of this process, which says nothing about load. */
  stalled(): void {
    this.#standingSinceMs = Number.POSITIVE_INFINITY;
  }

  /** Notes that the CPU quota has paused this process. */
  throttled(nowMs: number): void {
    this.#throttledMs = nowMs;
  }
}

/** The retry delay for a rejected client: twice the queueing delay, so that the queue can drain. */
function retryAfterMs(waitedMs: number): number {
  return Math.round(Math.min(RETRY_MS_MAX, Math.max(RETRY_MS_MIN, 2 * waitedMs)));
}
