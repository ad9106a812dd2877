// Two-phase commit coordinator for one transaction, run by the node that stores the transaction record.
// `commit-participant.ts` explains why it is atomic.
//
//   prepare all keys --> all prepared: write "committed" to the record --> answered
//          \-> a condition fails, or a key is unreachable: write "aborted"
//
// A transaction never runs twice: a retry only learns the outcome, or aborts an undecided transaction. If the
// record may have been removed since, the retry only reads it. Reporting a conflict for a transaction that
// committed would make the client run it again.

import type { TransactionItem } from "../messages/values.ts";
import { prepareChange, type TransactionOutcome } from "../replica/write-intents.ts";
import type { Now } from "../state-machine.ts";
import { FORGOTTEN, failure, type WriteResult } from "../write/write-result.ts";
import type { CommitParticipant, OwnReply, TransactionsParts } from "./commit-participant.ts";

export interface TransactionPlan {
  /** The key of the transaction record, which stores the commit or abort decision. */
  readonly record: string;
  readonly items: readonly TransactionItem[];
  readonly isQuotaExempt?: boolean | undefined;
  /** Whether this is a retry, so that an earlier attempt may already have run the transaction. */
  readonly isRepeat: boolean;
  /** When the client first sent the commit; 1 if that was before this process started. */
  readonly begunAt: number;
  readonly untilMs: number;
}

/** Prepares the keys of one transaction, records the decision and reports it. */
export class CommitCoordinator {
  readonly #transactions: CommitParticipant;
  readonly #call: TransactionsParts["call"];
  readonly #plan: TransactionPlan;
  readonly #answer: (result: WriteResult, now: Now) => void;
  /** The number of prepare requests that have not been answered yet. */
  #left: number;
  #isDeciding = false;

  /** @param answer Called once, with outcome true if the transaction committed and false on a conflict. */
  constructor(
    transactions: CommitParticipant,
    call: TransactionsParts["call"],
    plan: TransactionPlan,
    answer: (result: WriteResult, now: Now) => void,
  ) {
    this.#transactions = transactions;
    this.#call = call;
    this.#plan = plan;
    this.#answer = answer;
    this.#left = plan.items.length;
  }

  start(now: Now): void {
    const { record, items, isQuotaExempt, isRepeat, begunAt, untilMs } = this.#plan;
    if (isRepeat && (begunAt === 1 || this.#transactions.mayBeRemoved(record, now.monoMs - begunAt, now))) {
      this.#lookUp(now);
      return;
    }
    if (isRepeat || this.#transactions.outcomeOf(record) !== undefined) {
      this.#decide(false, CONFLICT, now);
      return;
    }
    for (const item of items) {
      const change = prepareChange(isQuotaExempt ? { ...item, isQuotaExempt } : item, record, now.wallMs);
      const prepared = (reply: OwnReply, at: Now) => this.#prepared(reply, at);
      this.#call({ kind: "write", key: item.key, change, notAfter: untilMs }, prepared, now);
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
      this.#decide(true, CONFLICT, now);
    }
  }

  /** Writes the commit or abort decision. `otherwise` is the result to report if the transaction aborts. */
  #decide(isCommitted: boolean, otherwise: WriteResult, now: Now): void {
    this.#isDeciding = true;
    const { record, items, untilMs, isRepeat } = this.#plan;
    const keys = items.map(({ key }) => key);
    const mayBeDone = isCommitted || isRepeat;
    const decided = (outcome: TransactionOutcome | undefined, at: Now) => {
      if (outcome !== undefined) this.#transactions.end(record, outcome === "committed", keys, at);
      if (outcome === "committed") this.#answer(DONE, at);
      else this.#answer(outcome === undefined && mayBeDone ? UNKNOWN : otherwise, at);
    };
    this.#transactions.decide(record, { isCommitted, untilMs }, now, decided);
  }
}

const DONE: WriteResult = Object.freeze({ status: "ok", outcome: true });
const CONFLICT: WriteResult = Object.freeze({ status: "ok", outcome: false });
const UNKNOWN: WriteResult = Object.freeze(
  failure("ERR_TIMEOUT", "Transaction outcome unknown: its commit record could not be reached in time", true),
);
