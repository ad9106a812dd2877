// Round-robin scheduling for connections with large replies, a few of which could starve the event loop.
//
// In each loop turn, waiting connections run in FIFO order until a byte budget is spent; the rest run in the
// next turn. So a hundred readers of large values delay other clients no more than one does. While the
// server's buffered replies exceed their memory limit, no waiting connection runs.

import { setImmediate, setTimeout } from "../time/real-timers.ts";

/** The budget of reply bytes per event loop turn. Copying and sending this much takes under 0.5 ms. */
const TURN_BYTES = 256 * 1024;
/**
 * The most connections served per event loop turn. The limit on reply bytes per turn is not enough, because
 * it does not count replies that are produced asynchronously.
 */
const TURN_STEPS_MAX = 64;

/** While `isBlocked` returns true, the scheduler calls it again at this interval. */
const BLOCKED_POLL_MS = 25;

/** A queued callback: handles some of one connection's requests, and returns the size of the replies. */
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

  /** Queues a connection's callback for a later event loop turn. Does nothing if it is already queued. */
  next(step: Step): void {
    this.#waiting.add(step);
    this.#schedule();
  }

  /** Removes a connection's callback from the queue. */
  leave(step: Step): void {
    this.#waiting.delete(step);
  }

  #schedule(): void {
    if (this.#isDue || this.#waiting.size === 0) return;
    this.#isDue = true;
    // When called from a `setImmediate` callback, this runs in the next event loop turn, not the current one.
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
    // A callback that queues itself again is added at the end of this set, so the others run first.
    for (const step of this.#waiting) {
      this.#waiting.delete(step);
      bytes += step();
      if (bytes >= TURN_BYTES || ++steps >= TURN_STEPS_MAX) break;
    }
    this.#schedule();
  };
}
