// Per-key batching of Paxos writes. While one batch is in flight, later changes queue up and form the next
// batch. However many clients change a key, each waits for two round trips at most.

import type { Slot } from "../../base/ids.ts";
import type { Now } from "../machine.ts";
import type { TaskContext } from "../quorum/tasks.ts";
import { type Change, isPreparing, mayBeDone, Proposer } from "./proposer.ts";

/**
 * Changes in one batch; the wire format allows no more (`DECIDED_OPERATIONS_MAX`). The rest wait for the next
 * round trip.
 */
const BATCH_CHANGES_MAX = 1_024;

/** A change with its slot and deadline. */
export interface QueuedChange extends Change {
  readonly slot: Slot;
  readonly deadlineMs: number;
}

interface Queue {
  waiting: QueuedChange[];
  /** Batches that a proposer handed back. They run before `waiting`, one at a time. */
  again: (readonly QueuedChange[])[];
  isBusy: boolean;
}

export interface ChangeQueuesParts {
  readonly context: TaskContext;
  /** Whether this node is the slot's usual proposer, which may skip the prepare phase. */
  isUsualProposer(slot: Slot): boolean;
}

/** Runs one proposer at a time for each key. Bounded by the requests in flight. */
export class ChangeQueues {
  readonly #parts: ChangeQueuesParts;
  readonly #queues = new Map<string, Queue>();
  /** Keys whose next batch may be ready to start. */
  #due = new Set<string>();

  constructor(parts: ChangeQueuesParts) {
    this.#parts = parts;
  }

  /** Whether changes of the key are queued or in flight. */
  has(key: string): boolean {
    return this.#queues.size > 0 && this.#queues.has(key);
  }

  /** Queues the change. It starts no earlier than the next {@link flush}. */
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

  /**
   * Starts the ready batches. Called at the end of each step, so that the changes of one frame are batched.
   */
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
    const { context, isUsualProposer } = this.#parts;
    const { slot } = first;
    const deadlineMs = changes.reduce((latest, change) => Math.max(latest, change.deadlineMs), 0);
    const plan = {
      key,
      slot,
      write: first.request.write,
      deadlineMs,
      isUsualProposer: isUsualProposer(slot),
    };
    const done = (again: readonly (readonly Change[])[]) => {
      queue.isBusy = false;
      queue.again.push(...again.map((group) => changes.filter((change) => group.includes(change))));
      this.#due.add(key);
    };
    new Proposer(context, plan, changes, done).start(now);
  }

  /**
   * Takes the next batch: changes of one write mode, either all retries or all first attempts. Retries and
   * first attempts may pass each other. In strict order they would alternate, each with a prepare phase of
   * its own, and the queue of a busy key would grow faster than it drains.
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
    // A transaction's prepare runs alone: the changes after it depend on the transaction's outcome.
    if (isPreparing(first)) {
      queue.waiting = waiting.slice(1);
      return [first];
    }
    const end = waiting.findIndex((change) => isPreparing(change) || change.request.write !== write);
    const taken: QueuedChange[] = [];
    queue.waiting = [];
    for (const [index, change] of waiting.entries()) {
      const isInReach = (end < 0 || index < end) && taken.length < BATCH_CHANGES_MAX;
      (isInReach && mayBeDone(context, change) === isRepeat ? taken : queue.waiting).push(change);
    }
    return taken;
  }
}
