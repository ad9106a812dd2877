// Orders this node's transactions by key, so that they do not conflict with each other.

import { queueMicrotask } from "../../io/time/real-timers.ts";

/** A per-key FIFO lock for read-modify-writes. The connections' limits on in-flight calls bound its size. */
export class EditQueue {
  /** Queued transactions and scripts, grouped by the keys they write. Used by `atomic/group-commit.ts`. */
  readonly groups = new Map<string, unknown[]>();
  readonly #queues = new Map<string, (() => void)[]>();

  /** Runs `start` after the key's earlier edits have ended. Each edit must call `leave` exactly once. */
  enter(key: string, start: () => void): void {
    const queue = this.#queues.get(key);
    if (queue !== undefined) {
      queue.push(start);
      return;
    }
    this.#queues.set(key, []);
    start();
  }

  leave(key: string): void {
    const next = this.#queues.get(key)?.shift();
    if (next === undefined) this.#queues.delete(key);
    // Start the next edit in a microtask: direct calls through a long queue would overflow the stack.
    else queueMicrotask(next);
  }
}
