// Tracks multi-step work that `close` waits for: `getOrSet` loads, background refreshes and transactions.
// This work runs application code, which may hang, so the wait is bounded.

import { sleep } from "../../io/time/real-timers.ts";

/** How long `close` waits for tracked work. Shorter than the ten seconds that a container gets to stop. */
const DRAIN_MS_MAX = 5_000;

export class InFlightWork {
  #count = 0;
  #onIdle: (() => void) | undefined;

  /** Counts one more operation as in flight. Call {@link InFlightWork.end} once when it finishes. */
  begin(): void {
    this.#count++;
  }

  readonly end = (): void => {
    if (--this.#count === 0) this.#onIdle?.();
  };

  /** Counts the promise as an operation in flight until it resolves or rejects. */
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
