// Per-key write queues of a coordinator. While one Paxos batch is in flight, later changes queue up and form
// the next batch, so each waits for two round trips at most, however many clients change the key. A
// conditional write without Paxos takes its turn in the same queue, alone.
//
// On a key that changes in every batch, a compare-and-set would always fail: the version changes between the
// client's read and its write. The client can therefore reserve the key: when the reservation reaches the
// front, the queue pauses until that client's `put` arrives. A reservation only affects the order of writes.
// The version check keeps the `put` safe. No write ends a reservation for a read of several keys.

import { slotOfKey } from "../../base/hashing/hash.ts";
import type { Slot } from "../../base/ids.ts";
import { invariant } from "../../base/invariants.ts";
import { drawVersion } from "../cluster/version-lanes.ts";
import type { CollectionLimits } from "../collections/collection-limits.ts";
import { DECIDED_OPERATIONS_MAX } from "../messages/limits.ts";
import { CANCEL_RESERVATION_MS, READ_RESERVATION_MS } from "../messages/special-values.ts";
import { type Change, isRevision } from "../messages/values.ts";
import { isTooLate } from "../quorum/deadlines.ts";
import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import type { Now } from "../state-machine.ts";
import { isPreparing } from "../store/entry.ts";
import { memberCountOf } from "./collection-edits.ts";
import { type EarlyBallot, PaxosProposer } from "./paxos-proposer.ts";
import { mayBeDone, type ProposedWrite } from "./proposed-batch.ts";

/** A batch takes no further write once it has this many calls and members, so that it is applied quickly. */
const BATCH_MEMBERS_MAX = 16_384;
/** The longest that a client may reserve a key. If the client crashes, other writes wait this long. */
export const RESERVATION_MS_MAX = 200;

export interface QueuedWrite extends ProposedWrite {
  readonly slot: Slot;
  readonly deadlineMs: number;
}

/** Starts a write that does not use Paxos. It calls `done` to let the key's next queued write start. */
type SoloWrite = (done: () => void, now: Now) => void;

interface Queue {
  waiting: (QueuedWrite | SoloWrite)[];
  /** Batches to propose again, such as the halves of a rejected batch. They run before `waiting`. */
  readonly again: (readonly QueuedWrite[])[];
  isBusy: boolean;
  /** Drawn when the first write arrived during the running batch. */
  earlyBallot: EarlyBallot | undefined;
}

interface Reservation {
  readonly opClient: number;
  readonly untilMs: number;
  readonly isForRead: boolean;
}

export interface KeyQueuesPorts {
  /** Whether this node normally runs Paxos for the slot, and so may skip the prepare phase. */
  isUsualProposer(slot: Slot): boolean;
  readonly collectionLimits: () => CollectionLimits;
}

/** Serialises each key's writes: one Paxos batch, or one write without Paxos, runs at a time. */
export class KeyQueues {
  readonly #context: TaskContext;
  readonly #ports: KeyQueuesPorts;
  readonly #queues = new Map<string, Queue>();
  readonly #blindWriteCounts = new Map<string, number>();
  /** Keys whose next batch may be ready to start. A key may appear more than once. */
  #due: string[] = [];
  /** The keys that a client has reserved for its next write. Other writes of such a key stay queued. */
  readonly #reservations = new Map<string, Reservation>();

  constructor(context: TaskContext, ports: KeyQueuesPorts) {
    this.#context = context;
    this.#ports = ports;
  }

  /** Whether writes of the key are queued, or have left the queue and are in flight. */
  has(key: string): boolean {
    return this.#queues.size > 0 && this.#queues.has(key);
  }

  /** Whether an unconditional write of the key is in flight outside the queue. */
  hasBlindWrite(key: string): boolean {
    return this.#blindWriteCounts.has(key);
  }

  /** Queues the write. It starts no earlier than the next {@link flush}. */
  add(key: string, write: QueuedWrite | SoloWrite): void {
    const queue = this.#queues.get(key);
    if (queue === undefined)
      this.#queues.set(key, { waiting: [write], again: [], isBusy: false, earlyBallot: undefined });
    else queue.waiting.push(write);
    this.#due.push(key);
  }

  /**
   * Pauses the key's queue while an unconditional write is in flight; the returned function resumes it.
   * Otherwise a Paxos batch could overtake the write on some replicas only, and leave its outcome unknown.
   */
  holdForBlindWrite(key: string): () => void {
    const counts = this.#blindWriteCounts;
    counts.set(key, (counts.get(key) ?? 0) + 1);
    return () => {
      const count = counts.get(key)! - 1; // counted above
      if (count > 0) counts.set(key, count);
      else counts.delete(key);
      if (this.has(key)) this.#due.push(key);
    };
  }

  /** Reserves the key for a client's next write, once earlier writes are done. `holdMs` 0 releases it. */
  reserve(change: QueuedWrite, holdMs: number, now: Now): void {
    const { key, opClient, write } = change.request;
    // An `async` write bypasses this queue and could not end a reservation, so it gets none.
    if (holdMs === CANCEL_RESERVATION_MS || write === "async") {
      if (this.#reservations.get(key)?.opClient === opClient) this.#release(key);
      change.answer({ status: "ok", outcome: false }, now);
      return;
    }
    this.add(key, (done, at) => {
      const outcome = !isTooLate(change.notAfter, at);
      const untilMs = at.monoMs + Math.min(holdMs, RESERVATION_MS_MAX);
      if (outcome)
        this.#reservations.set(key, { opClient, untilMs, isForRead: holdMs === READ_RESERVATION_MS });
      change.answer({ status: "ok", outcome }, at);
      done();
    });
  }

  /** Ends the expired key reservations, so that the writes queued behind them can start. */
  tick(now: Now): void {
    for (const [key, { untilMs }] of this.#reservations) if (untilMs <= now.monoMs) this.#release(key);
  }

  /** When the oldest key reservation expires; `Infinity` if there is none. */
  deadline(): number {
    if (this.#reservations.size === 0) return Number.POSITIVE_INFINITY;
    return this.#reservations.values().next().value!.untilMs;
  }

  #release(key: string): void {
    this.#reservations.delete(key);
    this.#due.push(key);
  }

  /**
   * Whether the key's queue must wait for the client that reserved the key. That client's `put` moves to the
   * front of the queue and ends the reservation. So does any transaction's prepare request, because this node
   * cannot tell which client started the transaction.
   */
  #isReserved(key: string, { waiting }: Queue): boolean {
    const reservation = this.#reservations.get(key);
    if (reservation === undefined) return false;
    if (reservation.isForRead) return true;
    const index = waiting.findIndex(
      (write) =>
        typeof write === "object" &&
        (write.request.change.type === "put" || isRevision(write.request.change)) &&
        (write.request.opClient === reservation.opClient || isPreparing(write.request)),
    );
    if (index < 0) return true;
    waiting.unshift(...waiting.splice(index, 1));
    this.#reservations.delete(key);
    return false;
  }

  /** Starts the queued writes. Called after each network frame, so that the frame's writes share a batch. */
  flush(now: Now): void {
    while (this.#due.length > 0) {
      const due = this.#due;
      this.#due = [];
      for (const key of due) this.#startNext(key, now);
    }
  }

  #startNext(key: string, now: Now): void {
    const queue = this.#queues.get(key);
    if (queue === undefined) return;
    if (queue.isBusy || this.#blindWriteCounts.has(key)) {
      if (queue.waiting.length > 0) queue.earlyBallot ??= this.#drawBallot(key, now);
      return;
    }
    if (this.#reservations.size > 0 && this.#isReserved(key, queue)) return;
    const next = queue.again.shift() ?? this.#takeNext(queue);
    if (next === undefined) {
      this.#queues.delete(key);
      return;
    }
    queue.isBusy = true;
    const done = () => {
      invariant(queue.isBusy, "one batch of a key to run at a time, and to end once");
      queue.isBusy = false;
      this.#due.push(key);
    };
    const { earlyBallot } = queue;
    queue.earlyBallot = undefined;
    if (typeof next === "function") next(done, now);
    else this.#propose(next, queue, done).start(now, { earlyBallot });
  }

  #drawBallot(key: string, now: Now): EarlyBallot {
    return { version: drawVersion(this.#context, { key, slot: slotOfKey(key), held: 0 }, now), drawn: now };
  }

  #propose(changes: readonly QueuedWrite[], queue: Queue, done: () => void): PaxosProposer {
    const { slot, request } = changes[0]!; // batches are never empty
    const plan = {
      key: request.key,
      slot,
      write: request.write,
      deadlineMs: changes.reduce((latest, change) => Math.max(latest, change.deadlineMs), 0),
      limits: this.#ports.collectionLimits,
      isUsualProposer: this.#ports.isUsualProposer(slot),
      hasWaiters: () => queue.waiting.length > 0,
    };
    return new PaxosProposer(this.#context, plan, changes, (again) => {
      for (const group of again) queue.again.push(changes.filter((change) => group.includes(change)));
      done();
    });
  }

  /**
   * Takes the next batch of writes from the queue. They share one write mode, and are all retries or all
   * first attempts. A write may overtake writes of the other kind to join the batch. In strict queue order,
   * alternating retries and first attempts would make the batches too small to keep up with a busy key.
   */
  #takeNext(queue: Queue): readonly QueuedWrite[] | SoloWrite | undefined {
    const { waiting } = queue;
    const [first] = waiting;
    // A write that prepares a transaction is never batched: later writes depend on the transaction's outcome.
    if (
      first === undefined ||
      typeof first === "function" ||
      waiting.length === 1 ||
      isPreparing(first.request)
    ) {
      waiting.shift();
      return typeof first === "object" ? [first] : first;
    }
    const isRetry = mayBeDone(this.#context, first);
    const taken: QueuedWrite[] = [];
    const passed: QueuedWrite[] = [];
    let members = 0;
    for (const next of waiting) {
      if (
        typeof next === "function" ||
        isPreparing(next.request) ||
        next.request.write !== first.request.write
      )
        break;
      (mayBeDone(this.#context, next) === isRetry ? taken : passed).push(next);
      members += sizeOf(next.request.change);
      if (taken.length === DECIDED_OPERATIONS_MAX || members >= BATCH_MEMBERS_MAX) break;
    }
    queue.waiting = [...passed, ...waiting.slice(taken.length + passed.length)];
    return taken;
  }
}

/** The members that an edit names, or the calls of a list and their members. */
function sizeOf(change: Change | undefined): number {
  if (change?.type === "list") return change.calls.reduce((sum, call) => sum + 1 + sizeOf(call.change), 0);
  return change?.type === "edit" ? memberCountOf(change) : 0;
}
