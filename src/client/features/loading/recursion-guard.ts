// Recursion detection: tracks the loads that enclose the running code, so that a load that requests its own
// key fails instead of deadlocking.

import { AsyncLocalStorage } from "node:async_hooks";

interface Frame {
  readonly keys: ReadonlySet<string>;
  readonly outer: Frame | undefined;
  isRunning: boolean;
}

const NO_LOAD: Frame = Object.freeze({ keys: new Set<string>(), outer: undefined, isRunning: false });

export class RecursionGuard {
  readonly #storage = new AsyncLocalStorage<Frame>();
  #running = 0;

  /** Whether the calling code runs inside a `load` function for this key, directly or indirectly. */
  includes(key: string): boolean {
    for (let frame = this.#storage.getStore(); frame !== undefined; frame = frame.outer)
      if (frame.isRunning && frame.keys.has(key)) return true;
    return false;
  }

  async run<T>(keys: ReadonlySet<string>, load: () => Promise<T>): Promise<T> {
    const outer = this.#storage.getStore();
    const frame = { keys, outer: outer?.isRunning === true ? outer : undefined, isRunning: true };
    this.#running++;
    try {
      return await this.#storage.run(frame, load);
    } finally {
      frame.isRunning = false;
      // Disable AsyncLocalStorage when no load runs: it slows down every promise in the process.
      if (--this.#running === 0) this.#storage.disable();
    }
  }

  /** Runs background work outside the current `load` functions, so that it does not count as recursion. */
  detached<T>(work: () => T): T {
    return this.#running === 0 ? work() : this.#storage.run(NO_LOAD, work);
  }
}
