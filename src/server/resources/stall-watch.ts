// Detects event loop stalls: a long garbage collection, a blocking call in the embedding program, SIGSTOP, a
// paused virtual machine. A stalled node must not trust its timers (the replies they wait for are unread in
// the sockets), and may have missed writes; so the core is told how long the stall lasted.
//
// Two checks, both in monotonic time, because neither catches everything:
// 1. A heartbeat timer every 100 ms. If it fires more than 100 ms late, the loop stalled for that long,
//    however busy it looked.
// 2. Every input to the driver. The heartbeat guarantees an observation every 100 ms, so a gap of more than
//    200 ms before an input is a stall. This matters after SIGSTOP: the process wakes inside epoll and reads
//    its sockets before running timers, so it would answer a request before seeing the late heartbeat.
//
// A stall that an input has reported is not reported again by the next heartbeat.

/**
 * Milliseconds between beats. Half would double the wake-ups of an idle node; double would hide stalls as
 * long as a probe's timeout.
 */
export const BEAT_MS = 100;

/**
 * Lateness that counts as a stall: less than a probe's timeout (200 ms), more than a minor garbage
 * collection.
 */
export const LATE_MS_MAX = 100;

/** Pure; fed with monotonic milliseconds. */
export class StallWatch {
  #lastSeenMs: number;
  #lastBeatMs: number;
  /** Stall time reported since the last beat. */
  #reportedMs = 0;

  constructor(nowMs: number) {
    this.#lastSeenMs = nowMs;
    this.#lastBeatMs = nowMs;
  }

  /** Before any input. Returns the milliseconds of a stall that has just ended, 0 for none. */
  enter(nowMs: number): number {
    const gapMs = nowMs - this.#lastSeenMs;
    this.#lastSeenMs = nowMs;
    if (gapMs <= BEAT_MS + LATE_MS_MAX) return 0;
    this.#reportedMs += gapMs;
    return gapMs;
  }

  /**
   * On each beat. Returns how late it is, and the part of a stall that {@link enter} has not reported yet, 0
   * for none.
   */
  beat(nowMs: number): { readonly lateMs: number; readonly stallMs: number } {
    const lateMs = Math.max(0, nowMs - this.#lastBeatMs - BEAT_MS);
    const unreportedMs = lateMs - this.#reportedMs;
    this.#lastSeenMs = nowMs;
    this.#lastBeatMs = nowMs;
    this.#reportedMs = 0;
    return { lateMs, stallMs: unreportedMs > LATE_MS_MAX ? unreportedMs : 0 };
  }
}
