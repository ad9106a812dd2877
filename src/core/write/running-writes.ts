// This node's in-flight writes: an index by operation ID, so that retries can join them, and per-key queues
// that serialize conditional writes outside Paxos.

import type { Slot } from "../../base/ids.ts";
import { NumberMap } from "../../base/number-map.ts";
import type { Now } from "../machine.ts";
import type { WriteRequest } from "../messages/requests.ts";
import type { ReplyTo } from "../quorum/replies.ts";
import type { WriteResult } from "./write-task.ts";

/** Another attempt of a write that is in flight. */
export interface Repeat {
  readonly request: WriteRequest;
  readonly replyTo: ReplyTo;
}

/** An in-flight write, and where its replies go. */
export interface RunningWrite {
  readonly request: WriteRequest;
  readonly slot: Slot;
  readonly deadlineMs: number;
  readonly replyTo: ReplyTo;
  /** Whether some replica may hold it already. */
  wasSent: boolean;
  /** Called once. */
  answer: (result: WriteResult, now: Now) => void;
  /** Retries that joined this write, and the latest deadline among its attempts. */
  repeats: Repeat[] | undefined;
  notAfter: number;
  /** The next write with this sequence number, of another client. */
  next: RunningWrite | undefined;
}

/**
 * In-flight writes by operation ID. Hashed by sequence number and chained by client, since few clients are at
 * the same number.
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
