// Writes under way on this node: found by their operation, so that repeats join them, and one at a time for
// each key where the outcome depends on what is there.

import type { Slot } from "../../base/ids.ts";
import { NumberMap } from "../../base/number-map.ts";
import type { Now } from "../machine.ts";
import type { WriteRequest } from "../messages/requests.ts";
import type { ReplyTo } from "../quorum/replies.ts";
import type { WriteResult } from "./write-task.ts";

/** Another attempt at a write that is under way. */
export interface Repeat {
  readonly request: WriteRequest;
  readonly replyTo: ReplyTo;
}

/** A write under way, and who is to be told. */
export interface RunningWrite {
  readonly request: WriteRequest;
  readonly slot: Slot;
  readonly deadlineMs: number;
  readonly replyTo: ReplyTo;
  /** Whether some replica may hold it already. */
  wasSent: boolean;
  /** Called once. */
  answer: (result: WriteResult, now: Now) => void;
  /** Repeats that came here meanwhile; and the latest of their last instants. */
  repeats: Repeat[] | undefined;
  notAfter: number;
  /** The next write with this sequence number, of another client. */
  next: RunningWrite | undefined;
}

/**
 * Writes under way by operation. By sequence number alone first: clients that are at the same one are few.
 */
export class RunningWrites {
  readonly #bySeq = new NumberMap<RunningWrite>();

  find(opClient: number, opSeq: number): RunningWrite | undefined {
    let running = this.#bySeq.get(opSeq);
    while (running !== undefined && running.request.opClient !== opClient) running = running.next;
    return running;
  }

  *all(): Iterable<RunningWrite> {
    for (const first of this.#bySeq.values())
      for (let running: RunningWrite | undefined = first; running !== undefined; running = running.next)
        yield running;
  }

  add(running: RunningWrite): void {
    running.next = this.#bySeq.get(running.request.opSeq);
    this.#bySeq.set(running.request.opSeq, running);
  }

  delete(running: RunningWrite): void {
    const { opSeq } = running.request;
    const first = this.#bySeq.get(opSeq);
    if (first === running) {
      if (running.next === undefined) this.#bySeq.delete(opSeq);
      else this.#bySeq.set(opSeq, running.next);
      return;
    }
    let before = first;
    while (before !== undefined && before.next !== running) before = before.next;
    if (before !== undefined) before.next = running.next;
  }
}

/** The writes of one key. */
interface Queue {
  readonly waiting: ((now: Now) => void)[];
  isBusy: boolean;
  isDraining: boolean;
}

/** Runs what belongs to one key one after the other. Bounded by the number of tasks. */
export class KeyQueues {
  readonly #queues = new Map<string, Queue>();

  /** Calls `begin` when all that was entered for the key before has left; at once when nothing is there. */
  enter(key: string, begin: (now: Now) => void, now: Now): void {
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      queue = { waiting: [], isBusy: false, isDraining: false };
      this.#queues.set(key, queue);
    }
    queue.waiting.push(begin);
    this.#drain(key, queue, now);
  }

  /** What began last for the key is over. */
  leave(key: string, now: Now): void {
    const queue = this.#queues.get(key);
    if (queue === undefined) return;
    queue.isBusy = false;
    this.#drain(key, queue, now);
  }

  /** A loop, not recursion: a write may end while it begins, and a queue may be long. */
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
