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
// A Redis script can commit hundreds of thousands of keys. They are prepared and settled in batches, between
// which the node serves other calls. That can take longer than replicas wait before they abort a transaction.
// Their abort is a write of the record, so it comes to this node, which refuses it while it is preparing. If
// this node fails, another replica of the record accepts the abort as usual.

import type { TransactionItem } from "../messages/values.ts";
import type { Registration, Task, TaskContext } from "../quorum/in-flight-tasks.ts";
import { prepareChange, type TransactionOutcome } from "../replica/write-intents.ts";
import type { Now } from "../state-machine.ts";
import { FORGOTTEN, failure, type WriteResult } from "../write/write-result.ts";
import type { CommitParticipant, OwnReply, TransactionsParts } from "./commit-participant.ts";

/** A commit that is not prepared by then is aborted, well before replicas give its first keys up as lost. */
export const PREPARE_MS_MAX = 60_000;

export interface CommitParts {
  readonly transactions: CommitParticipant;
  readonly call: TransactionsParts["call"];
  readonly tasks: Pick<TaskContext, "register" | "wake" | "forget">;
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
  /** When the client first sent the commit; 1 if that was before this process started. */
  readonly begunAt: number;
  readonly untilMs: number;
}

/** Prepares the keys of one transaction, records the decision and reports it. */
export class CommitCoordinator implements Task {
  registration: Registration | undefined;
  readonly #parts: CommitParts;
  readonly #transactions: CommitParticipant;
  readonly #plan: TransactionPlan;
  readonly #answer: (result: WriteResult, now: Now) => void;
  /** The number of batches whose prepare requests were sent. */
  #sent = 0;
  /** The number of prepare requests that have not been answered yet. */
  #left = 0;
  /** On the wall clock, which unlike the monotonic one shows a suspension of the machine. */
  #abortAtMs = 0;
  #isDeciding = false;
  #nextBatch: ((now: Now) => void) | undefined;

  /** @param answer Called once, with outcome true if the transaction committed and false on a conflict. */
  constructor(parts: CommitParts, plan: TransactionPlan, answer: (result: WriteResult, now: Now) => void) {
    this.#parts = parts;
    this.#transactions = parts.transactions;
    this.#plan = plan;
    this.#answer = answer;
  }

  start(now: Now): void {
    const { record, batches, isRepeat, begunAt } = this.#plan;
    if (isRepeat && (begunAt === 1 || this.#transactions.mayBeRemoved(record, now.monoMs - begunAt, now))) {
      this.#lookUp(now);
      return;
    }
    if (isRepeat || this.#transactions.outcomeOf(record) !== undefined) {
      this.#decide(false, CONFLICT, now);
      return;
    }
    if (batches.length > 1) this.#parts.preparing.add(record);
    this.#abortAtMs = now.wallMs + PREPARE_MS_MAX;
    this.#prepareBatch(now);
  }

  timer(now: Now): void {
    this.#parts.tasks.forget(this);
    this.#nextBatch?.(now);
  }

  // The write of each key handles these itself.
  memberLost(): void {}
  ringChanged(): void {}

  #schedule(batch: (now: Now) => void, now: Now): void {
    this.#nextBatch = batch;
    this.#parts.tasks.register(this);
    this.#parts.tasks.wake(this, now.monoMs + 1);
  }

  #prepareBatch(now: Now): void {
    const { record, batches, isQuotaExempt, isToAll, untilMs } = this.#plan;
    const write = isToAll ? "all" : "quorum";
    if (now.wallMs > this.#abortAtMs || this.#transactions.outcomeOf(record) !== undefined) {
      this.#decide(false, now.wallMs > this.#abortAtMs ? TOO_SLOW : CONFLICT, now);
      return;
    }
    const batch = batches[this.#sent++]!; // the last batch is followed by the decision
    this.#left = batch.length;
    for (const item of batch) {
      const change = prepareChange(isQuotaExempt ? { ...item, isQuotaExempt } : item, record, now.wallMs);
      const prepared = (reply: OwnReply, at: Now) => this.#prepared(reply, at);
      this.#parts.call({ kind: "write", key: item.key, change, write, notAfter: untilMs }, prepared, now);
    }
  }

  #lookUp(now: Now): void {
    const { record, begunAt } = this.#plan;
    this.#transactions.readRecord(record, now, (outcome, at) => {
      if (outcome === "committed") this.#answer(DONE, at);
      else if (outcome === "aborted") this.#answer(CONFLICT, at);
      // A node that has run for longer may find that the retry is recent enough.
      else this.#answer(outcome === "unknown" || begunAt === 1 ? UNKNOWN : FORGOTTEN, at);
    });
  }

  #prepared(reply: OwnReply, now: Now): void {
    if (this.#isDeciding) return;
    this.#left--;
    if (reply.kind === "failed") {
      // A key could not be prepared. Only this node may commit, so the transaction is certainly not applied.
      const { code, message, elsewhere } = reply;
      this.#decide(false, { status: "failed", code, message, applied: "no", elsewhere }, now);
    } else if (reply.kind === "got" || reply.outcome !== true) {
      this.#decide(false, CONFLICT, now);
    } else if (this.#left === 0) {
      if (this.#sent === this.#plan.batches.length) this.#decide(true, CONFLICT, now);
      else this.#schedule((at) => this.#prepareBatch(at), now);
    }
  }

  /** Writes the commit or abort decision. `otherwise` is the result to report if the transaction aborts. */
  #decide(isCommitted: boolean, otherwise: WriteResult, now: Now): void {
    this.#isDeciding = true;
    const { record, batches, untilMs, isRepeat } = this.#plan;
    this.#parts.preparing.delete(record);
    // An earlier attempt may have prepared any key.
    const unsettled = batches.slice(0, this.#sent || batches.length);
    const settle = (outcome: TransactionOutcome, at: Now): void => {
      const keys = unsettled.pop()?.map(({ key }) => key) ?? [];
      this.#transactions.end(record, outcome === "committed", keys, at);
      if (unsettled.length > 0) this.#schedule((later) => settle(outcome, later), at);
      else this.#answer(outcome === "committed" ? DONE : otherwise, at);
    };
    this.#transactions.decide(record, { isCommitted, untilMs }, now, (outcome, at) => {
      if (outcome !== undefined) settle(outcome, at);
      else this.#answer(isCommitted || isRepeat ? UNKNOWN : otherwise, at);
    });
  }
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
