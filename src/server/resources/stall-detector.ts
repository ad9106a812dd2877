// Detects event loop stalls: a long garbage collection, a blocking call in the embedding program, SIGSTOP, a
// paused virtual machine. After a stall, timeouts may fire although the replies are waiting in the sockets,
// and the node may have missed writes. So the node's state machine is told how long the stall lasted.
//
// A stall is measured from when the node's timer was due, so it needs no timer of its own. There are two
// checks, both in monotonic time, because neither catches everything:
// 1. When the timer fires. If it is more than 100 ms late, the loop stalled, however busy it looked.
// 2. Before each input to the state machine. This matters after SIGSTOP, when the process reads its sockets
//    before it runs timers. Without this check, it would answer a request before it noticed the late timer.

/** Event loop lag above this counts as a stall. Routine (minor) garbage collections are shorter. */
const LATE_MS_MAX = 100;

/** Detects event loop stalls, and reports each once. Callers pass monotonic milliseconds. */
export class StallDetector {
  #dueMs = Number.POSITIVE_INFINITY;
  #lastSeenMs = Number.NEGATIVE_INFINITY;
  /** Stall time that `enter` has reported since the timer last fired. */
  #reportedMs = 0;

  /** Notes that the timer should fire by this time. */
  expect(dueMs: number): void {
    this.#dueMs = Math.min(this.#dueMs, Math.max(dueMs, this.#lastSeenMs));
  }

  /** Call before each state machine input. Returns how long the event loop just stalled, in ms, or 0. */
  enter(nowMs: number): number {
    const gapMs = nowMs - Math.max(this.#lastSeenMs, this.#dueMs);
    this.#lastSeenMs = nowMs;
    if (gapMs <= LATE_MS_MAX) return 0;
    this.#reportedMs += gapMs;
    return gapMs;
  }

  /** Call when the timer fires. Returns its lag, and the stall time that {@link enter} missed. */
  fired(nowMs: number): { readonly lateMs: number; readonly stallMs: number } {
    const lateMs = Math.max(0, nowMs - this.#dueMs);
    const unreportedMs = lateMs - this.#reportedMs;
    this.#dueMs = Number.POSITIVE_INFINITY;
    this.#lastSeenMs = nowMs;
    this.#reportedMs = 0;
    return { lateMs, stallMs: unreportedMs > LATE_MS_MAX ? unreportedMs : 0 };
  }
}
