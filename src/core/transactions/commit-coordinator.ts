// Two-phase commit coordinator for one transaction, run by the node that stores the transaction record.
// `commit-participant.ts` explains why it is atomic.
//
//   prepare all keys --> all prepared: write "committed" to the record --> answered
//          \-> a condition fails, or a key is unreachable: write "aborted"
//
// A transaction never runs twice: a retry only learns the outcome, or aborts an undecided transaction. If the
// record may have been removed since, the retry only reads it. Reporting a conflict for a transaction that
// committed would make the client run it again.
//
// A `clear` removes records too, so that a second decision could be written. The coordinator therefore aborts
// if a clear has reached the record while it prepared. If one arrives during a decision that may have been
// the second, the outcome is unknown.
//
// A Redis script can commit hundreds of thousands of keys. They are prepared and settled in batches, between
// which the node serves other calls. That can take longer than replicas wait before they abort a transaction.
// Their abort is a write of the record, so it comes to this node, which refuses it while it is preparing. If
// this node fails, another replica of the record accepts the abort as usual.

import { invariant } from "../../base/invariants.ts";
import type { Failure } from "../messages/replies.ts";
import { BEGUN_BEFORE_START } from "../messages/special-values.ts";
import type { TransactionItem } from "../messages/values.ts";
import type { Registration, Task, TaskContext } from "../quorum/in-flight-tasks.ts";
import type { Now } from "../state-machine.ts";
import { prepareChange, type TransactionOutcome } from "../store/write-intents.ts";
import { FORGOTTEN, failure, type WriteResult } from "../write/write-result.ts";
import {
  ABORT_UNREACHABLE_MS,
  type CommitParticipant,
  type CommitParticipantParts,
  type OwnOperation,
  type OwnReply,
  type OwnRequest,
} from "./commit-participant.ts";
import { isFenced } from "./read-fences.ts";

/** A commit that is not prepared by then is aborted, well before replicas give its first keys up as lost. */
export const PREPARE_MS_MAX = 60_000;
/**
 * A commit that takes longer to prepare waits `COMMIT_WAIT_MS` before its decision. A read of several keys
 * then need not check values with older versions (`redis/atomic/snapshot-read.ts`).
 */
export const QUICK_PREPARE_MS = 250;
export const COMMIT_WAIT_MS = 50;
/** A commit of several batches retries a prepare through a short outage, as starting over costs more. */
const PREPARE_ATTEMPTS_MAX = 20;
/** Each attempt can take seconds to fail, while the prepared keys hold up their writers. */
const RETRY_MS_MAX = 10_000;
const RETRY_PAUSE_MS = 100;

type Prepare = Extract<OwnRequest, { kind: "write" }> & { readonly operation: OwnOperation };

export interface CommitCoordinatorParts {
  readonly transactions: CommitParticipant;
  readonly call: CommitParticipantParts["call"];
  readonly tasks: Pick<TaskContext, "register" | "wake" | "forget" | "nextOperation">;
  /** The records of this node's commits of several batches, until their decision begins. */
  readonly preparing: Set<string>;
}

export interface TransactionPlan {
  /** The key of the transaction record, which stores the commit or abort decision. */
  readonly record: string;
  /** The keys, in at least one batch. */
  readonly batches: readonly (readonly TransactionItem[])[];
  readonly isQuotaExempt?: boolean | undefined;
  /** Whether all replicas must store the write intents. The decision needs only a quorum. @default false */
  readonly isToAll?: boolean;
  /** Whether this is a retry, so that an earlier attempt may already have run the transaction. */
  readonly isRepeat: boolean;
  /** When the client first sent the commit, or `BEGUN_BEFORE_START`. */
  readonly begunAt: number;
  readonly untilMs: number;
}

/** Prepares the keys of one transaction, records the decision and reports it. */
export class CommitCoordinator implements Task {
  registration: Registration | undefined;
  readonly #parts: CommitCoordinatorParts;
  readonly #transactions: CommitParticipant;
  readonly #plan: TransactionPlan;
  readonly #answer: (result: WriteResult, now: Now) => void;
  /** The read keys that have yet to be checked behind a fence (`read-fences.ts`), in batches. */
  readonly #checks: (readonly TransactionItem[])[];
  /** The number of batches whose prepare requests were sent. */
  #sent = 0;
  /** The number of prepare requests that have not been answered yet. */
  #left = 0;
  /** The next attempts of the prepare requests that have failed in the current batch. */
  readonly #retries: Prepare[] = [];
  /** On the wall clock, which unlike the monotonic one shows a suspension of the machine. */
  #startedMs = 0;
  /** The latest clear of the record's slot before this attempt. */
  readonly #clearedVersion: number;
  #isDeciding = false;
  #nextBatch: ((now: Now) => void) | undefined;

  /** @param answer Called once, with outcome true if the transaction committed and false on a conflict. */
  constructor(
    parts: CommitCoordinatorParts,
    plan: TransactionPlan,
    answer: (result: WriteResult, now: Now) => void,
  ) {
    this.#parts = parts;
    this.#transactions = parts.transactions;
    const [writes, reads] = [batchesOf(plan, false), batchesOf(plan, true)];
    this.#checks = writes.length > 0 && isFenced(plan.record) ? reads : [];
    this.#plan = this.#checks.length > 0 ? { ...plan, batches: writes } : plan;
    this.#answer = answer;
    this.#clearedVersion = parts.transactions.clearedVersionOf(plan.record);
  }

  start(now: Now): void {
    const { record, batches, isRepeat, begunAt } = this.#plan;
    if (
      isRepeat &&
      (begunAt === BEGUN_BEFORE_START || this.#transactions.mayBeRemoved(record, now.monoMs - begunAt, now))
    ) {
      this.#lookUp(now);
      return;
    }
    if (isRepeat || this.#transactions.outcomeOf(record) !== undefined) {
      this.#decide(false, CONFLICT, now);
      return;
    }
    if (batches.length > 1) this.#parts.preparing.add(record);
    if (isFenced(record)) this.#transactions.fences.begin(record);
    this.#startedMs = now.wallMs;
    this.#prepareBatch(now);
  }

  timer(now: Now): void {
    this.#parts.tasks.forget(this);
    this.#nextBatch?.(now);
  }

  // The write of each key handles these itself.
  memberLost(): void {}
  ringChanged(): void {}

  #schedule(batch: (now: Now) => void, atMs: number): void {
    this.#nextBatch = batch;
    this.#parts.tasks.register(this);
    this.#parts.tasks.wake(this, atMs);
  }

  #prepareBatch(now: Now): void {
    const isTooSlow = now.wallMs - this.#startedMs > PREPARE_MS_MAX;
    if (isTooSlow || this.#mayBeAborted()) {
      this.#decide(false, isTooSlow ? TOO_SLOW : CONFLICT, now);
      return;
    }
    const prepares = this.#retries.length > 0 ? this.#retries.splice(0) : this.#nextPrepares(now);
    this.#left = prepares.length;
    for (const prepare of prepares)
      this.#parts.call(prepare, (reply, at) => this.#prepared(prepare, reply, at), now);
  }

  #nextPrepares(now: Now): readonly Prepare[] {
    const { record, batches, isQuotaExempt, isToAll, untilMs } = this.#plan;
    const batch = batches[this.#sent++]!; // the last batch is followed by the decision
    return batch.map((item) => {
      const { opClient, opSeq } = this.#parts.tasks.nextOperation();
      return {
        kind: "write",
        key: item.key,
        change: prepareChange(isQuotaExempt ? { ...item, isQuotaExempt } : item, record, now.wallMs),
        write: isToAll ? "all" : "quorum",
        notAfter: untilMs,
        operation: { opClient, opSeq, attempt: 1, begunAt: now.monoMs },
      };
    });
  }

  /** Whether this node has heard of an abort, or a clear may have removed the record of one. */
  #mayBeAborted(): boolean {
    const { record } = this.#plan;
    const outcome = this.#transactions.outcomeOf(record) ?? "committed";
    return outcome !== "committed" || this.#transactions.clearedVersionOf(record) > this.#clearedVersion;
  }

  /** After a clear has removed the record "committed", a replica may write "aborted" in its place. */
  #unlessCleared(aborted: WriteResult, now: Now): WriteResult {
    const { record, begunAt } = this.#plan;
    return this.#transactions.mayBeCleared(record, now.monoMs - begunAt, now) ? FORGOTTEN : aborted;
  }

  #lookUp(now: Now): void {
    const { record, begunAt } = this.#plan;
    this.#transactions.readRecord(record, now, (outcome, at) => {
      if (outcome === "committed") this.#answer(DONE, at);
      else if (outcome === "aborted") this.#answer(this.#unlessCleared(CONFLICT, at), at);
      // This node cannot tell the age of a commit that began before it started. `UNKNOWN` lets the client
      // ask another node, whereas `FORGOTTEN` ends its retries.
      else this.#answer(outcome === "unknown" || begunAt === BEGUN_BEFORE_START ? UNKNOWN : FORGOTTEN, at);
    });
  }

  #prepared(prepare: Prepare, reply: OwnReply, now: Now): void {
    if (this.#isDeciding) return;
    this.#left--;
    const { operation } = prepare;
    const mayRetry =
      this.#plan.batches.length > 1 &&
      operation.attempt < PREPARE_ATTEMPTS_MAX &&
      now.monoMs - operation.begunAt < RETRY_MS_MAX;
    if (reply.kind === "failed" && reply.elsewhere && mayRetry) {
      this.#retries.push({ ...prepare, operation: { ...operation, attempt: operation.attempt + 1 } });
    } else if (reply.kind === "failed") {
      this.#decide(false, notApplied(reply), now);
    } else if (reply.kind === "got" || reply.outcome !== true) {
      this.#decide(false, CONFLICT, now);
    }
    if (this.#isDeciding || this.#left > 0) return;
    const isRetrying = this.#retries.length > 0;
    if (isRetrying || this.#sent < this.#plan.batches.length)
      this.#schedule((at) => this.#prepareBatch(at), now.monoMs + (isRetrying ? RETRY_PAUSE_MS : 1));
    else {
      if (isFenced(this.#plan.record)) this.#transactions.fences.raise(this.#plan.record);
      this.#checkBatch(now);
    }
  }

  /** Checks the next batch of read keys, and commits after the last. */
  #checkBatch(now: Now): void {
    const batch = this.#checks.pop();
    const commit = (at: Now): void => this.#decide(!this.#mayBeAborted(), CONFLICT, at);
    if (batch !== undefined) {
      this.#left = batch.length;
      for (const item of batch)
        this.#parts.call({ kind: "head", key: item.key }, (reply, at) => this.#checked(item, reply, at), now);
    } else if (now.wallMs - this.#startedMs > QUICK_PREPARE_MS)
      this.#schedule(commit, now.monoMs + COMMIT_WAIT_MS);
    else commit(now);
  }

  #checked(item: TransactionItem, reply: OwnReply, now: Now): void {
    if (this.#isDeciding) return;
    if (reply.kind === "failed") this.#decide(false, notApplied(reply), now);
    else if (reply.kind !== "got" || !isUnchanged(item, reply)) this.#decide(false, CONFLICT, now);
    else if (--this.#left === 0) this.#checkBatch(now);
  }

  /** Writes the commit or abort decision. `otherwise` is the result to report if the transaction aborts. */
  #decide(isCommitted: boolean, otherwise: WriteResult, now: Now): void {
    const isPrepared = this.#sent === this.#plan.batches.length && this.#left + this.#retries.length === 0;
    invariant(!this.#isDeciding, "a coordinator to decide once");
    invariant(!isCommitted || isPrepared, "every key to be prepared before a commit");
    invariant(!isCommitted || !this.#plan.isRepeat, "a retry never to run the transaction");
    this.#isDeciding = true;
    const { record, batches, untilMs, isRepeat } = this.#plan;
    this.#parts.preparing.delete(record);
    // A retry has no time for more than one batch. Replicas settle the other keys by themselves.
    const unsettled = batches.slice(0, this.#sent || 1);
    const settle = (outcome: TransactionOutcome, result: WriteResult, at: Now): void => {
      const keys = unsettled.pop()?.map(({ key }) => key) ?? [];
      this.#transactions.end(record, outcome === "committed", keys, at);
      if (unsettled.length > 0) this.#schedule((later) => settle(outcome, result, later), at.monoMs + 1);
      else this.#answer(result, at);
    };
    const resultOf = (outcome: TransactionOutcome, at: Now): WriteResult => {
      if (outcome !== "committed")
        return isCommitted || isRepeat ? this.#unlessCleared(otherwise, at) : otherwise;
      const isOverdue = isCommitted && at.wallMs - this.#startedMs >= ABORT_UNREACHABLE_MS;
      return isOverdue && this.#mayBeAborted() ? FORGOTTEN : DONE;
    };
    // On a retry, the record's first replica is usually the node that the client has given up on.
    this.#transactions.decide(
      record,
      { isCommitted, untilMs, isDecidedHere: isRepeat },
      now,
      (outcome, at) => {
        // A retry may reach the node on which the first attempt still runs.
        if (!isRepeat && isFenced(record)) this.#transactions.fences.end(record, outcome);
        if (outcome !== undefined) settle(outcome, resultOf(outcome, at), at);
        else this.#answer(isCommitted || isRepeat ? UNKNOWN : otherwise, at);
      },
    );
  }
}

function batchesOf({ batches }: TransactionPlan, isRead: boolean): (readonly TransactionItem[])[] {
  return batches
    .map((batch) => batch.filter((item) => item.isRead === isRead))
    .filter(({ length }) => length > 0);
}

/** For an absent key, `ifVersion` bounds its tombstone: with a newer one, it may have existed in between. */
function isUnchanged(
  { condition, ifVersion }: TransactionItem,
  { found, heldVersion = 0 }: Extract<OwnReply, { kind: "got" }>,
): boolean {
  return condition === "absent" ? !found && heldVersion <= ifVersion : found && heldVersion === ifVersion;
}

/** Only this node may commit, so the transaction is certainly not applied if one of its keys fails. */
function notApplied({ code, message, elsewhere }: Failure): WriteResult {
  return { status: "failed", code, message, applied: "no", elsewhere };
}

const DONE: WriteResult = Object.freeze({ status: "ok", outcome: true });
const CONFLICT: WriteResult = Object.freeze({ status: "ok", outcome: false });
const TOO_SLOW: WriteResult = Object.freeze({
  ...failure("ERR_TIMEOUT", "The commit took over a minute and was aborted: use fewer keys", false),
  elsewhere: false,
});
const UNKNOWN: WriteResult = Object.freeze(
  failure("ERR_TIMEOUT", "Transaction outcome unknown: its commit record could not be reached in time", true),
);
