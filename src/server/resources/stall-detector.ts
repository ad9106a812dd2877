// Detects event loop stalls: a long garbage collection, a blocking call in the embedding program, SIGSTOP, a
// paused virtual machine. After a stall, timeouts may fire although the replies are waiting in the sockets,
// and the node may have missed writes. So the node's state machine is told how long the stall lasted.
//
// Two checks, both in monotonic time, because neither catches everything:
// 1. A heartbeat timer every 100 ms. If it fires more than 100 ms late, the loop stalled for that long,
//    however busy it looked.
// 2. A check before each input to the state machine. The heartbeat runs every 100 ms, so more than 200 ms
//    without any activity is a stall. This matters after SIGSTOP, when the process reads its sockets before
//    it runs timers. Without this check, it would answer a request before it noticed the late heartbeat.
//
// A stall that an input has reported is not reported again by the next heartbeat.

/** Interval of the timer that measures event loop lag. It is short enough to detect any stall of 200 ms. */
export const HEARTBEAT_MS = 100;

/** Event loop lag above this counts as a stall. Routine (minor) garbage collections are shorter. */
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

  /** Call before each state machine input. Returns how long the event loop just stalled, in ms, or 0. */
  enter(nowMs: number): number {
    const gapMs = nowMs - this.#lastSeenMs;
    this.#lastSeenMs = nowMs;
    if (gapMs <= HEARTBEAT_MS + LATE_MS_MAX) return 0;
    this.#reportedMs += gapMs;
    return gapMs;
  }

  /** Call every {@link HEARTBEAT_MS}. Returns the timer's lag, and stall time that {@link enter} missed. */
  beat(nowMs: number): { readonly lateMs: number; readonly stallMs: number } {
    const lateMs = Math.max(0, nowMs - this.#lastBeatMs - HEARTBEAT_MS);
    const unreportedMs = lateMs - this.#reportedMs;
    this.#lastSeenMs = nowMs;
    this.#lastBeatMs = nowMs;
    this.#reportedMs = 0;
    return { lateMs, stallMs: unreportedMs > LATE_MS_MAX ? unreportedMs : 0 };
  }
}
