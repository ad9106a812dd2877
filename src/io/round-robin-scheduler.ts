// Round-robin scheduling for connections with large replies, a few of which could starve the event loop.
//
// In each loop turn, waiting connections run in FIFO order until a byte budget is spent; the rest run in the
// next turn. So a hundred readers of large values delay other clients no more than one does. While memory is
// short all of them are blocked, and the condition is polled.

import { setImmediate, setTimeout } from "./timers.ts";

/** The budget of reply bytes per event loop turn. Copying and sending this much takes under 0.5 ms. */
const TURN_BYTES = 256 * 1024;
/** The most connections served per event loop turn. The byte budget alone misses asynchronous replies. */
const TURN_STEPS_MAX = 64;

/** Poll interval while all connections are blocked. */
const BLOCKED_POLL_MS = 25;

/** Handles some of one connection's requests, and returns the bytes of the replies produced. */
export type Step = () => number;

/** Serves waiting connections in FIFO order, up to a budget of bytes and connections per event loop turn. */
export class RoundRobinScheduler {
  readonly #isBlocked: () => boolean;
  readonly #waiting = new Set<Step>();
  #isDue = false;

  /** @param isBlocked Whether all connections must wait for now, as when reply buffers are full. */
  constructor(isBlocked: () => boolean = () => false) {
    this.#isBlocked = isBlocked;
  }

  /** Runs the step once in a later loop turn, however often it is queued. */
  next(step: Step): void {
    this.#waiting.add(step);
    this.#schedule();
  }

  /** Cancels the step. */
  leave(step: Step): void {
    this.#waiting.delete(step);
  }

  #schedule(): void {
    if (this.#isDue || this.#waiting.size === 0) return;
    this.#isDue = true;
    // An immediate scheduled from within another one runs in the next turn.
    setImmediate(this.#onTurn);
  }

  readonly #onTurn = (): void => {
    this.#isDue = false;
    let bytes = 0;
    let steps = 0;
    if (this.#waiting.size > 0 && this.#isBlocked()) {
      this.#isDue = true;
      setTimeout(this.#onTurn, BLOCKED_POLL_MS).unref();
      return;
    }
    // A step that queues itself again goes to the back of the queue.
    for (const step of this.#waiting) {
      this.#waiting.delete(step);
      bytes += step();
      if (bytes >= TURN_BYTES || ++steps >= TURN_STEPS_MAX) break;
    }
    this.#schedule();
  };
}
