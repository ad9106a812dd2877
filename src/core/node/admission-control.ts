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
// Shedding is the last resort. Most of a call's cost is per frame, so a queue makes calls cheaper, and a
// rejected call comes back and costs twice. Cold code and the pauses of a CPU quota also delay frames on a
// node that keeps up. So background work yields first, at a tenth of the delay.
//
// Only clients are rejected. Peer requests belong to calls that were already admitted, and hinted handoff and
// slot transfers back off by themselves while this node is busy.
// Rejected: a limit on calls in flight, which has to be guessed for each machine and mix of calls.
// Source: Nichols and Jacobson, "Controlling queue delay", 2012; Maurer, "Fail at scale", 2015.

/**
 * The acceptable queueing delay of a client's request (CoDel's target). A coordinated write
 * waits in three queues, and still meets the default timeout. At twice this delay, heartbeats would time out.
 */
export const TARGET_MS = 200;
/** Background work slows down at this queueing delay. At 10 ms, a minor garbage collection would cause it. */
export const YIELD_MS = 20;
/**
 * Load shedding starts only when queueing delay stays above target this long. Short bursts pass, and clients
 * get several round trips to shrink their congestion windows first.
 */
export const STANDING_MS = 1_500;
/** Load shedding ends once queueing delay has stayed low for this long. A shorter time would flap. */
export const CALM_MS = 1_000;
/** Background work slows down for this long after a client request was queued for too long. */
const BUSY_MS = 250;
/** The retry delay that rejected clients are given: long enough for a queue at the target to drain. */
const RETRY_AFTER_MS = TARGET_MS;

/** Admits or rejects client frames by their queueing delay. Times are monotonic milliseconds. */
export class AdmissionControl {
  #standingSinceMs = Number.POSITIVE_INFINITY;
  #lastAboveMs = Number.NEGATIVE_INFINITY;
  #busyMs = Number.NEGATIVE_INFINITY;
  #isRefusing = false;

  /** Whether client requests are being shed. */
  get isRefusing(): boolean {
    return this.#isRefusing;
  }

  /** Whether background work should slow down, after recent queueing delay or CPU throttling. */
  isBusy(nowMs: number): boolean {
    return this.#isRefusing || nowMs - this.#busyMs < BUSY_MS;
  }

  /** Decides on a frame of requests. Returns 0 to admit it, or else the retry delay in ms. */
  consider(waitedMs: number, nowMs: number): number {
    if (waitedMs >= YIELD_MS) this.#busyMs = nowMs;
    if (waitedMs < TARGET_MS) {
      this.#standingSinceMs = Number.POSITIVE_INFINITY;
      this.review(nowMs);
    } else {
      this.#lastAboveMs = nowMs;
      this.#standingSinceMs = Math.min(this.#standingSinceMs, nowMs);
      if (nowMs - this.#standingSinceMs >= STANDING_MS) this.#isRefusing = true;
      if (this.#isRefusing) return RETRY_AFTER_MS;
    }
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
    this.#busyMs = nowMs;
  }
}
