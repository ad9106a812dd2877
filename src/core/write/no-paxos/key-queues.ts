// Per-key FIFO queues that serialize conditional writes without Paxos. A write starts as soon as its key is
// free. Paxos writes use `write/change-queues.ts`, which batches them at the end of a step and reorders them.

import type { Now } from "../../machine.ts";

/** The writes of one key. */
interface Queue {
  readonly waiting: ((now: Now) => void)[];
  isBusy: boolean;
  isDraining: boolean;
}

/** Runs the tasks of each key one at a time, in FIFO order. Bounded by the number of tasks. */
export class KeyQueues {
  readonly #queues = new Map<string, Queue>();

  /** Calls `begin` once all earlier tasks of the key have left; at once if there are none. */
  enter(key: string, begin: (now: Now) => void, now: Now): void {
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      queue = { waiting: [], isBusy: false, isDraining: false };
      this.#queues.set(key, queue);
    }
    queue.waiting.push(begin);
    this.#drain(key, queue, now);
  }

  /** Ends the key's running task and starts the next. */
  leave(key: string, now: Now): void {
    const queue = this.#queues.get(key);
    if (queue === undefined) return;
    queue.isBusy = false;
    this.#drain(key, queue, now);
  }

  /** A loop, not recursion: a write may finish synchronously, and a queue may be long. */
  #drain(key: string, queue: Queue, now: Now): void {
    if (queue.isDraining) return;
    queue.isDraining = true;
    while (!queue.isBusy && queue.waiting.length > 0) {
      queue.isBusy = true;
      queue.waiting.shift()!(now);
    }
    queue.isDraining = false;
    if (!queue.isBusy) this.#queues.delete(key);
  }
}
