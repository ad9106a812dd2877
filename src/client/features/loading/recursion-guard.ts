// Recursion detection: tracks the loads that enclose the running code, so that none waits for itself.
//
// The load of a list may request some of its own keys, such as the parent of a row. They are loaded again.
// If it requests all of them, some row depends on itself, and the request fails.

import { AsyncLocalStorage } from "node:async_hooks";
import { CacheError } from "../../../base/errors.ts";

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
    return this.#isWithin((keys) => keys.has(key));
  }

  /** Whether the calling code runs inside a `load` function for several keys. */
  get isInList(): boolean {
    return this.#isWithin((keys) => keys.size > 1);
  }

  #isWithin(matches: (keys: ReadonlySet<string>) => boolean): boolean {
    for (let frame = this.#storage.getStore(); frame !== undefined; frame = frame.outer)
      if (frame.isRunning && matches(frame.keys)) return true;
    return false;
  }

  /** @throws {CacheError} ERR_INVALID_ARGUMENT if `keys` has all the keys of an enclosing load */
  async run<T>(keys: ReadonlySet<string>, load: () => Promise<T>): Promise<T> {
    if (this.#isWithin((own) => own.size <= keys.size && [...own].every((key) => keys.has(key)))) {
      const details = { argument: "load" };
      throw new CacheError("ERR_INVALID_ARGUMENT", "Deadlock: a loader requests its own key", { details });
    }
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
