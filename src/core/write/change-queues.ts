// Changes that wait for their key. While some are being decided the others gather, and go together as soon as
// those are answered: however many callers change a key, each waits for two round trips at most.

import type { Slot } from "../../base/ids.ts";
import type { Now } from "../machine.ts";
import type { TaskContext } from "../quorum/tasks.ts";
import { type Change, isPreparing, mayBeDone, Proposer } from "./proposer.ts";

/**
 * Changes decided together; the wire takes no longer lists (`DECIDED_OPERATIONS_MAX`). The next ones wait for
 * the next round trip.
 */
const TOGETHER_MAX = 1_024;

/** A change, and what its decision goes by. */
export interface QueuedChange extends Change {
  readonly slot: Slot;
  readonly deadlineMs: number;
}

interface Queue {
  waiting: QueuedChange[];
  /** To be decided again, group by group. */
  again: (readonly QueuedChange[])[];
  isBusy: boolean;
}

export interface ChangeQueuesParts {
  readonly context: TaskContext;
  /** Whether this node is the one that decides changes of the slot as long as all is well. */
  isUsual(slot: Slot): boolean;
}

/** Bounded by the requests under way. */
export class ChangeQueues {
  readonly #parts: ChangeQueuesParts;
  readonly #queues = new Map<string, Queue>();
  /** Keys that something may be begun for. */
  #due = new Set<string>();

  constructor(parts: ChangeQueuesParts) {
    this.#parts = parts;
  }

  /** Whether changes of the key are under way. */
  has(key: string): boolean {
    return this.#queues.size > 0 && this.#queues.has(key);
  }

  /** Begun with the next {@link flush}. */
  add(change: QueuedChange): void {
    const { key } = change.request;
    let queue = this.#queues.get(key);
    if (queue === undefined) {
      queue = { waiting: [], again: [], isBusy: false };
      this.#queues.set(key, queue);
    }
    queue.waiting.push(change);
    this.#due.add(key);
  }

  /** To be called at the end of each step: what came with one frame is decided together. */
  flush(now: Now): void {
    while (this.#due.size > 0) {
      const due = this.#due;
      this.#due = new Set();
      for (const key of due) this.#begin(key, now);
    }
  }

  #begin(key: string, now: Now): void {
    const queue = this.#queues.get(key);
    if (queue === undefined || queue.isBusy) return;
    const changes = this.#takeNext(queue);
    const [first] = changes;
    if (first === undefined) {
      this.#queues.delete(key);
      return;
    }
    queue.isBusy = true;
    const { context, isUsual } = this.#parts;
    const { slot } = first;
    const deadlineMs = changes.reduce((latest, change) => Math.max(latest, change.deadlineMs), 0);
    const plan = { key, slot, write: first.request.write, deadlineMs, isUsual: isUsual(slot) };
    const done = (again: readonly (readonly Change[])[]) => {
      queue.isBusy = false;
      queue.again.push(...again.map((group) => changes.filter((change) => group.includes(change))));
      this.#due.add(key);
    };
    new Proposer(context, plan, changes, done).start(now);
  }

  /**
   * The next changes that go together: of one mode, and all or none of them repeated. Retries and first
   * attempts may pass each other. In strict order they would alternate, each with a prepare phase of its own,
   * and the queue of a busy key would grow faster than it drains.
   */
  #takeNext(queue: Queue): readonly QueuedChange[] {
    const group = queue.again.shift();
    if (group !== undefined) return group;
    const { waiting } = queue;
    const [first] = waiting;
    if (first === undefined) return [];
    const { context } = this.#parts;
    const { write } = first.request;
    const isRepeat = mayBeDone(context, first);
    // What is decided after a prepared value depends on how its transaction ends.
    if (isPreparing(first)) {
      queue.waiting = waiting.slice(1);
      return [first];
    }
    const end = waiting.findIndex((change) => isPreparing(change) || change.request.write !== write);
    const taken: QueuedChange[] = [];
    queue.waiting = [];
    for (const [index, change] of waiting.entries()) {
      const isInReach = (end < 0 || index < end) && taken.length < TOGETHER_MAX;
      (isInReach && mayBeDone(context, change) === isRepeat ? taken : queue.waiting).push(change);
    }
    return taken;
  }
}
