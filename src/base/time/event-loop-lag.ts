// Estimates how long an input (a message or a call) waited for the event loop before it was processed. On
// average, an input arrived halfway through the previous event-loop turn. So the estimate is half of the
// previous turn, plus the current turn so far. The previous turn is ignored if the loop was idle after it.
//
// CPU starvation makes turns longer, so it also shows up as delay. Measuring costs two comparisons per input
// and one `setImmediate` per turn.

/**
 * The event loop counts as idle if the gap between two turns is longer than this, and also longer than half
 * of the previous turn. Shorter gaps come from OS preemption, or from decoding a large message.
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

  /**
   * Records that an input is being processed. Returns true if it is the first input of this event-loop turn.
   * The caller must then call {@link end} when the turn is over.
   */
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
   * Returns the longest time that a reply handled now may have waited for this process's event loop. That is
   * the current event-loop turn so far, plus the whole previous turn.
   */
  ownMs(nowMs: number): number {
    return nowMs - this.#beganMs + this.#previousTurnMs;
  }

  /** The estimated queueing delay of the current input, in milliseconds. Call after {@link enter}. */
  waitedMs(nowMs: number): number {
    return nowMs - this.#beganMs + this.#previousTurnMs / 2;
  }
}
