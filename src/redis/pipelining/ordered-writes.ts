// The pipelined plain writes (SET, DEL) of one connection, applied in the order sent.
//
// Keys live on different nodes, so concurrent writes become visible in any order. A write therefore starts
// only after the previous one is acknowledged. To save a round trip per write, a long run of them is
// committed as one transaction: its writes become visible together, which also keeps their order. If the
// transaction aborts, its writes run one at a time.

import { randomUUID } from "node:crypto";
import type { Want } from "../../core/messages/requests.ts";
import type { Change, ReadMode, TransactionItem } from "../../core/messages/values.ts";
import { changeBytes } from "../../core/replica/compute-write-effect.ts";
import { recordKeyOf } from "../../core/replica/write-intents.ts";
import { monotonicMs } from "../../io/time/clock.ts";
import { queueMicrotask } from "../../io/time/real-timers.ts";
import { TRANSACTION_KEYS_MAX } from "../../wire/limits.ts";
import { ask, askAll, failureOf } from "../keyspace/fan-out.ts";
import type { Answer, Keyspace, Waiter } from "../keyspace/keyspace.ts";
import type { CommandSpec } from "../protocol/command-table.ts";
import { errorOf, isOutage, localFailure, notRunAfter } from "../protocol/errors.ts";
import type { Request } from "../protocol/request.ts";
import { NOT_FOUND } from "../protocol/values.ts";

/** Fewer writes than this cost less one at a time than in a transaction. */
export const BATCH_MIN = 8;
/** With more connections writing, their single writes share round trips and cost less than batches. */
const WRITERS_MAX = 4;
/** Limit on a batch's new values, and on the old ones: a transaction replicates both. */
const BATCH_BYTES_MAX = 256 * 1024;

/** A transaction leaves a record of 150 bytes on three replicas, which is not evicted for two minutes. */
const RECORDS_BYTES = 3 * 150;
const RECORD_MS = 120_000;
/** The share of memory that batches may add in records per `RECORD_MS`. Beyond it, writes run singly. */
const RECORDS_SHARE_MAX = 0.05;
/** After this many random keys that other nodes own, a batch is committed by another node. */
const RECORD_TRIES_MAX = 32;

const TOO_LARGE = localFailure("ERR_TOO_LARGE", "The old values are too large for a batch");

interface Write {
  readonly key: string;
  readonly change: Change;
  readonly waiter: Waiter;
}

/** Whether the request makes at most one write, as soon as it starts, and reads nothing. */
export function isPlainWrite({ name }: CommandSpec, request: Request): boolean {
  if (name === "set")
    return request.length === 3 || (request.length === 5 && /^[ep]x(at)?$/i.test(request.text(3)));
  if (name === "del" || name === "unlink") return request.length === 2;
  return name === "setex" || name === "psetex";
}

/** Decides for all connections of a node whether a batch is worth its cost. */
export class BatchPolicy {
  /** The connections that have a plain write in flight. {@link OrderedWrites} maintains it. */
  writers = 0;
  readonly #batchesMax: number;
  readonly #canCommit: () => boolean;
  readonly #isOwned: (key: string) => boolean;
  #left = 0;
  #renewalMs = Number.NEGATIVE_INFINITY;

  constructor(memoryBytes: number, canCommit: () => boolean, isOwned: (key: string) => boolean) {
    this.#isOwned = isOwned;
    this.#batchesMax = Math.floor((memoryBytes * RECORDS_SHARE_MAX) / RECORDS_BYTES);
    this.#canCommit = canCommit;
  }

  /** Returns a new transaction's key. If this node owns it, the commit saves a round trip. */
  recordKey(): string {
    for (let tries = 1; ; tries++) {
      const key = recordKeyOf(randomUUID());
      if (tries === RECORD_TRIES_MAX || this.#isOwned(key)) return key;
    }
  }

  /** Counts one more batch, if it is allowed. */
  maybeAdmit(nowMs: number): boolean {
    if (this.writers > WRITERS_MAX || !this.#canCommit()) return false;
    if (nowMs >= this.#renewalMs) {
      this.#left = this.#batchesMax;
      this.#renewalMs = nowMs + RECORD_MS;
    }
    return this.#left-- > 0;
  }
}

/** A keyspace that queues unconditional writes. The connection's limit on running requests bounds it. */
export class OrderedWrites implements Keyspace {
  readonly isPrivateView = false;
  readonly #keyspace: Keyspace;
  readonly #policy: BatchPolicy;
  readonly #localSize: (key: string) => number | undefined;
  readonly #queue: Write[] = [];
  /** How many writes at the front of the queue were found unfit for a batch. */
  #singles = 0;
  #isBusy = false;

  /** @param localSize Returns the size of a key's value; `undefined` if this node is not a replica of it. */
  constructor(keyspace: Keyspace, policy: BatchPolicy, localSize: (key: string) => number | undefined) {
    this.#localSize = localSize;
    this.#keyspace = keyspace;
    this.#policy = policy;
  }

  get(key: string, want: Want, waiter: Waiter, read?: ReadMode): void {
    this.#keyspace.get(key, want, waiter, read);
  }

  write(key: string, change: Change, waiter: Waiter): void {
    this.#queue.push({ key, change, waiter });
    if (this.#isBusy) return;
    this.#isBusy = true;
    this.#policy.writers++;
    // The rest of the pipeline is parsed first, so that this write can join its batch.
    queueMicrotask(() => this.#next());
  }

  #next(): void {
    const first = this.#queue[0];
    if (first === undefined) {
      this.#isBusy = false;
      this.#policy.writers--;
      return;
    }
    if (this.#singles === 0) {
      this.#singles = this.#queue.length < BATCH_MIN ? 1 : batchLength(this.#queue);
      if (this.#singles >= BATCH_MIN && this.#policy.maybeAdmit(monotonicMs())) {
        void this.#commit(this.#queue.slice(0, this.#singles));
        return;
      }
    }
    this.#keyspace.write(first.key, first.change, this.#single);
  }

  readonly #single: Waiter = {
    settle: (answer) => {
      this.#settleFirst(answer);
      this.#continueAfter(answer);
    },
  };

  async #commit(writes: readonly Write[]): Promise<void> {
    const items = await this.#itemsOf(writes);
    if (items === undefined) {
      this.#next();
      return;
    }
    const record = this.#policy.recordKey();
    const answer = await ask((waiter) => this.#keyspace.write(record, { type: "commit", items }, waiter));
    if (answer.kind === "failed" && answer.applied === "maybe") {
      for (const _ of items) this.#settleFirst(answer);
      this.#continueAfter(answer);
      return;
    }
    if (answer.kind === "written" && answer.outcome === true)
      for (const { condition } of items) this.#settleFirst({ ...answer, outcome: condition !== "absent" });
    this.#next();
  }

  /**
   * Looks up the old values. DEL replies whether its key existed, which becomes a condition of the commit.
   * Returns `undefined` if a read fails or the old values are too large.
   */
  async #itemsOf(writes: readonly Write[]): Promise<readonly TransactionItem[] | undefined> {
    let bytes = 0;
    const reads = await askAll(writes, ({ key, change }, waiter) => {
      const size = this.#localSize(key);
      const settle = (answer: Answer): void => {
        bytes += size ?? (answer.kind === "got" ? answer.value.length : 0);
        waiter.settle(bytes > BATCH_BYTES_MAX ? TOO_LARGE : answer);
      };
      if (size === undefined) this.#keyspace.get(key, "value", { settle });
      else if (change.type === "delete") this.#keyspace.get(key, "exists", { settle });
      else settle(NOT_FOUND);
    });
    if (failureOf(reads) !== undefined) return undefined;
    return writes.map((write, at) => itemOf(write, reads[at]?.kind === "got" && reads[at].found));
  }

  #settleFirst(answer: Answer): void {
    this.#singles--;
    this.#queue.shift()?.waiter.settle(answer);
  }

  #continueAfter(answer: Answer): void {
    if (answer.kind === "failed" && isOutage(answer)) {
      this.#singles = 0;
      const notRun = notRunAfter(errorOf(answer, true));
      for (const { waiter } of this.#queue.splice(0)) waiter.settle(notRun);
    }
    this.#next();
  }
}

/** How many writes from the front of the queue fit in one transaction; at least 1. */
function batchLength(queue: readonly Write[]): number {
  const keys = new Set<string>();
  let bytes = 0;
  for (const { key, change } of queue) {
    bytes += key.length + changeBytes(change);
    if (keys.size === TRANSACTION_KEYS_MAX || keys.has(key) || bytes > BATCH_BYTES_MAX) break;
    keys.add(key);
  }
  return Math.max(1, keys.size);
}

function itemOf({ key, change }: Write, isFound: boolean): TransactionItem {
  if (change.type !== "set" && change.type !== "put") {
    const condition = isFound ? "present" : "absent";
    return { key, condition, ifVersion: 0, isRead: false, value: undefined, format: 0, expiresAt: 0 };
  }
  const { value, format } = change;
  // The string commands write every value that expires as a `put`.
  const expiresAt = change.type === "put" ? change.expiresAt : 0;
  return { key, condition: "none", ifVersion: 0, isRead: false, value, format, expiresAt };
}
