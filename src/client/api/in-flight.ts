// Tracks multi-step work that `close` waits for: loads, background refreshes and transactions. This work runs
// application code, which may hang, so the wait is bounded.

import { sleep } from "../../io/timers.ts";

/** Long enough for a slow query, and well within the ten seconds that a container has to stop. */
const DRAIN_MS_MAX = 5_000;

export class InFlight {
  #count = 0;
  #onIdle: (() => void) | undefined;

  /** Work begins. Call {@link InFlight.end} once when it is over. */
  begin(): void {
    this.#count++;
  }

  readonly end = (): void => {
    if (--this.#count === 0) this.#onIdle?.();
  };

  /** Counts the promise as work until it settles. */
  track<T>(work: Promise<T>): Promise<T> {
    this.begin();
    return work.finally(this.end);
  }

  /** Resolves when no work is left, or after five seconds. */
  async drain(): Promise<void> {
    if (this.#count === 0) return;
    const idle = new AbortController();
    this.#onIdle = () => idle.abort();
    await sleep(DRAIN_MS_MAX, idle.signal);
  }
}
