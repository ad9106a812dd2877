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

/** Interval of the timer that measures event loop lag. A longer one would miss stalls of 200 ms. */
export const HEARTBEAT_MS = 100;

/** Event loop lag above this counts as a stall. The threshold is above the pause of a minor GC. */
export const LATE_MS_MAX = 100;

/** Detects event loop stalls. Reads no clock itself: callers pass monotonic milliseconds. */
export class StallDetector {
  #lastSeenMs: number;
  #lastBeatMs: number;
  /** Stall time that `enter` has reported since the last heartbeat, so that it is not reported twice. */
  #reportedMs = 0;

  constructor(nowMs: number) {
    this.#lastSeenMs = nowMs;
    this.#lastBeatMs = nowMs;
  }

  /** Call before each input. Returns the duration of a stall that has just ended; 0 for none. */
  enter(nowMs: number): number {
    const gapMs = nowMs - this.#lastSeenMs;
    this.#lastSeenMs = nowMs;
    if (gapMs <= HEARTBEAT_MS + LATE_MS_MAX) return 0;
    this.#reportedMs += gapMs;
    return gapMs;
  }

  /** Call on each heartbeat. Returns its lag, and any stall time that {@link enter} has not reported. */
  beat(nowMs: number): { readonly lateMs: number; readonly stallMs: number } {
    const lateMs = Math.max(0, nowMs - this.#lastBeatMs - HEARTBEAT_MS);
    const unreportedMs = lateMs - this.#reportedMs;
    this.#lastSeenMs = nowMs;
    this.#lastBeatMs = nowMs;
    this.#reportedMs = 0;
    return { lateMs, stallMs: unreportedMs > LATE_MS_MAX ? unreportedMs : 0 };
  }
}
