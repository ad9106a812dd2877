// Estimates the queueing delay of inputs (messages and calls) from the length of event-loop turns (event-loop
// lag). An input read in this turn arrived, on average, halfway through the previous turn, and has also
// waited since this turn began. If the loop was idle between the turns, the previous turn adds nothing.
//
// A process that is starved of CPU sees longer turns, which count as delay too. The cost is two comparisons
// per input and one immediate per turn.

/**
 * A gap between two event-loop turns counts as idle time if it exceeds both this and half of the previous
 * turn. Shorter gaps come from preemption by the operating system, or from decoding a large frame.
 */
const IDLE_GAP_MS = 2;

/** Tracks event-loop turns. Pure: the caller passes monotonic milliseconds. */
export class EventLoopLag {
  #isOpen = false;
  #beganMs = 0;
  #endedMs = Number.NEGATIVE_INFINITY;
  #lastMs = 0;
  /** Duration of the previous event loop turn; 0 if the loop has been idle since. */
  #previousTurnMs = 0;

  /** Records an input. Returns true for the first of an event-loop turn; call {@link end} after that turn. */
  enter(nowMs: number): boolean {
    if (this.#isOpen) return false;
    this.#isOpen = true;
    this.#beganMs = nowMs;
    this.#previousTurnMs =
      nowMs - this.#endedMs <= Math.max(IDLE_GAP_MS, this.#lastMs / 2) ? this.#lastMs : 0;
    return true;
  }

  end(nowMs: number): void {
    this.#isOpen = false;
    this.#endedMs = nowMs;
    this.#lastMs = nowMs - this.#beganMs;
  }

  /**
   * How much of a request's round trip, ending now, may be this process's own event-loop lag rather than
   * network or server time: the current event-loop turn so far, plus the whole previous one.
   */
  ownMs(nowMs: number): number {
    return nowMs - this.#beganMs + this.#previousTurnMs;
  }

  /** The estimated queueing delay of the current input, in milliseconds. Call after {@link enter}. */
  waitedMs(nowMs: number): number {
    return nowMs - this.#beganMs + this.#previousTurnMs / 2;
  }
}
