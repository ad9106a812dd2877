// Request batching: consecutive reads by synchronous code are sent as one batch.
//
// Requests leave the process at the end of the event loop's turn. So a read whose turn has used up much of
// its timeout gets the whole of it again.

import { readNow } from "../../io/time/clock.ts";
import { queueMicrotask, setImmediate } from "../../io/time/real-timers.ts";
import type { ClientInput, GetOptions } from "../core/contract/state-machine-types.ts";
import { GROUP_READS_MAX } from "../core/requests/read-group.ts";
import type { CoreRunner } from "./core-runner.ts";
import type { PendingCalls } from "./pending-calls.ts";
import type { Waiter } from "./waiters.ts";

/** Shorter turns extend no timeout, because extending costs an overloaded client processor time. */
const BLOCKED_SHARE = 1 / 4;

/** A batch that has started, with consecutive call IDs. */
interface StartedBatch {
  readonly callId: number;
  readonly count: number;
  /** From when the batch counts as blocked. */
  blockedMs: number;
  readonly timeoutMs: number;
}

/** Consecutive reads that are passed to the client's state machine as one batch. */
interface ReadBatch {
  readonly timeoutMs: number;
  readonly get: GetOptions;
  /** The call ID of the first key. */
  readonly callId: number;
  readonly keys: string[];
}

export type ClientGets = Extract<ClientInput, { kind: "gets" }>;

export interface BatchesPorts {
  readonly runner: CoreRunner;
  readonly calls: PendingCalls;
}

export class Batches {
  readonly #runner: CoreRunner;
  readonly #calls: PendingCalls;
  #readBatch: ReadBatch | undefined;
  readonly #startedInTurn: StartedBatch[] = [];
  /** The earliest `blockedMs` among them. */
  #blockedMs = Number.POSITIVE_INFINITY;

  constructor(ports: BatchesPorts) {
    this.#runner = ports.runner;
    this.#calls = ports.calls;
  }

  /**
   * Adds a read to the open batch, and returns its call ID. A batch that is full or has other options is sent
   * and replaced first.
   */
  addRead(key: string, get: GetOptions, timeoutMs: number, waiter: Waiter): number {
    const last = this.#readBatch;
    const isAlike = last?.timeoutMs === timeoutMs && isSameRead(last.get, get);
    if (
      isAlike &&
      last.keys.length < GROUP_READS_MAX &&
      last.callId + last.keys.length === this.#calls.nextId
    ) {
      last.keys.push(key);
      return this.#calls.enter(waiter);
    }
    // Sending a batch can start reads, which open another.
    while (this.#readBatch !== undefined) this.flush();
    const callId = this.#calls.enter(waiter);
    this.#readBatch = { get, timeoutMs, callId, keys: [key] };
    queueMicrotask(this.flush);
    return callId;
  }

  readonly flush = (): void => {
    const batch = this.#readBatch;
    if (batch === undefined) return;
    this.#readBatch = undefined;
    const now = readNow();
    const { get, timeoutMs, callId, keys } = batch;
    const deadlineMs = now.monoMs + timeoutMs;
    this.#runner.feed({ kind: "gets", callId, keys, get, deadlineMs, priority: "single" }, now);
    const started = {
      callId,
      count: keys.length,
      blockedMs: now.monoMs + BLOCKED_SHARE * timeoutMs,
      timeoutMs,
    };
    this.#blockedMs = Math.min(this.#blockedMs, started.blockedMs);
    if (this.#startedInTurn.push(started) === 1) setImmediate(this.#onTurnEnd);
  };

  readonly #onTurnEnd = (): void => {
    this.restartBlocked();
    this.#startedInTurn.length = 0;
    this.#blockedMs = Number.POSITIVE_INFINITY;
  };

  /**
   * Restarts the timeouts of the reads that this turn has held up. Call it before a reply is handled, because
   * a reply can arrive before the turn ends, and then makes queued reads leave their queue.
   */
  restartBlocked(): void {
    if (this.#startedInTurn.length === 0) return;
    const { monoMs } = readNow();
    if (monoMs < this.#blockedMs) return;
    this.#blockedMs = Number.POSITIVE_INFINITY;
    const blocked = new Map<number, number[]>();
    for (const batch of this.#startedInTurn) {
      const { callId, count, timeoutMs } = batch;
      if (monoMs >= batch.blockedMs) {
        batch.blockedMs = monoMs + BLOCKED_SHARE * timeoutMs;
        const callIds = blocked.get(timeoutMs) ?? [];
        for (let index = 0; index < count; index++) callIds.push(callId + index);
        blocked.set(timeoutMs, callIds);
      }
      this.#blockedMs = Math.min(this.#blockedMs, batch.blockedMs);
    }
    for (const [timeoutMs, callIds] of blocked)
      this.#runner.feed({ kind: "extend", callIds, deadlineMs: monoMs + timeoutMs });
  }

  /** Starts one read per key now, each with its own result callback. Returns the first of their call IDs. */
  enterGets(gets: Omit<ClientGets, "kind" | "callId">, waiters: readonly Waiter[]): number {
    const callId = this.#calls.nextId;
    for (const waiter of waiters) this.#calls.enter(waiter);
    this.#runner.feed({ kind: "gets", callId, ...gets });
    return callId;
  }
}

export function isSameRead(a: GetOptions, b: GetOptions): boolean {
  return a === b || (a.want === b.want && a.read === b.read && a.readFrom === b.readFrom);
}
