// Read fences: how a transaction commits without preparing the keys that it only reads. Preparing a key gives
// it a new version, which WATCH, `ifVersion` and caches take for a write.
//
//   prepare the written keys --> raise the fence --> check the versions of the read keys --> decide
//
// The transaction takes effect when the fence is raised (as in Silo: Tu et al. 2013). A read key may change
// right after its check, so from then on nobody may read the old value of a written key. A reader of such a
// write intent therefore asks the coordinator, which answers at once while it prepares, and otherwise when
// the outcome is known. If the coordinator cannot answer, the reader forces the decision.
//
// Behind its fence a transaction waits for no lock, because a check fails at another's intent. So waiting
// readers cause no deadlock.

import type { TransactionOutcome } from "../store/write-intents.ts";

/** Ends the record's key of such a transaction. All members must speak protocol 3. */
export const FENCED_SUFFIX = "!";

export function isFenced(record: string): boolean {
  return record.endsWith(FENCED_SUFFIX);
}

/** What a coordinator tells a reader. The index is the byte of its reply, as in the record. */
export const PROGRESS = ["aborted", "committed", "preparing", "unknown"] as const;
export type Progress = (typeof PROGRESS)[number];

/** The fences of the transactions that this node coordinates. The limit on requests in flight bounds them. */
export class ReadFences {
  /** The waiting readers by record; `undefined` until the fence is raised. */
  readonly #readers = new Map<string, ((progress: Progress) => void)[] | undefined>();

  begin(record: string): void {
    this.#readers.set(record, undefined);
  }

  raise(record: string): void {
    this.#readers.set(record, []);
  }

  end(record: string, outcome: TransactionOutcome | undefined): void {
    const readers = this.#readers.get(record) ?? [];
    this.#readers.delete(record);
    for (const tell of readers) tell(progressOf(outcome));
  }

  /** Calls `tell` once. `outcome` is what this node knows of the transaction. */
  ask(record: string, outcome: TransactionOutcome | undefined, tell: (progress: Progress) => void): void {
    const readers = this.#readers.get(record);
    if (outcome !== undefined || !this.#readers.has(record)) tell(progressOf(outcome));
    else if (readers === undefined) tell("preparing");
    else readers.push(tell);
  }
}

function progressOf(outcome: TransactionOutcome | undefined): Progress {
  return outcome === undefined || outcome === "lost" ? "unknown" : outcome;
}
