// One transaction, run by the node that keeps its record. Why it is all or nothing `transactions.ts` says.
//
//   prepare all keys --> all prepared: "committed" into the record --> answered
//          \-> a condition does not hold, or a key cannot be reached: "aborted"
//
// It is never run twice: who repeats it only hears how it ended, and ends it if it has not.

import type { Now } from "../machine.ts";
import type { TransactionItem } from "../messages/values.ts";
import { prepareChange, type TransactionOutcome } from "../replica/prepared.ts";
import type { WriteResult } from "../write/write-task.ts";
import type { OwnReply, Transactions, TransactionsParts } from "./transactions.ts";

export interface TransactionPlan {
  /** The key of its record. */
  readonly record: string;
  readonly items: readonly TransactionItem[];
  /** Whether another attempt may have been made. */
  readonly isRepeat: boolean;
  readonly untilMs: number;
}

/** See the top of the file. */
export class Transaction {
  readonly #transactions: Transactions;
  readonly #call: TransactionsParts["call"];
  readonly #plan: TransactionPlan;
  readonly #answer: (result: WriteResult, now: Now) => void;
  /** Keys that have not answered. */
  #left: number;
  #isDeciding = false;

  /** @param answer Called once. The outcome is whether all was done; otherwise nothing was. */
  constructor(
    transactions: Transactions,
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
    const { record, items, isRepeat, untilMs } = this.#plan;
    if (isRepeat || this.#transactions.outcomeOf(record) !== undefined) {
      this.#decide(false, CONFLICT, now);
      return;
    }
    for (const item of items) {
      const change = prepareChange(item, record, now.wallMs);
      const prepared = (reply: OwnReply, at: Now) => this.#prepared(reply, at);
      this.#call({ kind: "write", key: item.key, change, notAfter: untilMs }, prepared, now);
    }
  }

  #prepared(reply: OwnReply, now: Now): void {
    if (this.#isDeciding) return;
    this.#left--;
    if (reply.kind === "failed") {
      // Nobody has decided that it is done, and nobody but this node would.
      const { code, message, elsewhere } = reply;
      this.#decide(false, { status: "failed", code, message, applied: "no", elsewhere }, now);
    } else if (reply.kind === "got" || reply.outcome !== true) {
      this.#decide(false, CONFLICT, now);
    } else if (this.#left === 0) {
      this.#decide(true, CONFLICT, now);
    }
  }

  /** @param otherwise What is answered when it is aborted. */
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
const UNKNOWN: WriteResult = Object.freeze({
  status: "failed",
  code: "ERR_TIMEOUT",
  message: "The record of the transaction could not be reached in time",
  applied: "maybe",
  elsewhere: true,
});
