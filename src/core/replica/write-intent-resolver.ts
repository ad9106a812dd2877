// What replicas, reads and writes need to know about transactions. `transactions/commit-participant.ts`
// implements it; the lower layers depend on this interface only.

import type { Entry } from "../messages/values.ts";
import type { Now } from "../state-machine.ts";
import type { EntryHead } from "../store/store.ts";

/**
 * Resolves write intents: entries that a transaction has prepared for two-phase commit
 * (`store/write-intents.ts`).
 */
export interface PreparedValues {
  /** The keys on this node that are locked by an undecided transaction. */
  unsettled(): readonly string[];
  /** Whether an undecided transaction has locked the stored entry `held`, so `entry` may not replace it. */
  blocks(held: EntryHead | undefined, entry: Pick<Entry, "version" | "origin">, now: Now): boolean;
  /**
   * Returns the key's write intent with only the heads of its values, if it is stored in place and undecided.
   * A decided one is settled now, so that a patch finds its base.
   *
   * @param settled A version of the key on another replica, which may show the outcome.
   */
  intentInPlace(key: string, now: Now, settled?: Pick<Entry, "version" | "origin">): Entry | undefined;
  /** The entry, with the transaction's outcome applied if this node knows the outcome. */
  seen(entry: Entry): Entry;
  seen(entry: Entry | undefined): Entry | undefined;
  /**
   * Resolves the write intent `entry` for a reader. Calls `then` with the new value if the transaction
   * committed, with the old value if it aborted or is undecided, or with `undefined` if its state is unknown.
   */
  read(entry: Entry, now: Now, then: (found: IntentRead | undefined, now: Now) => void): void;
  /** Aborts the transaction of the write intent unless it has committed, and tells the key's replicas. */
  abort(entry: Entry, now: Now): void;
  /** Calls `then` once the entry's transaction is decided, or at `untilMs`. */
  whenSettled(entry: Entry, untilMs: number, then: (now: Now) => void, now: Now): void;
}

/** What a reader sees in place of a write intent. */
export interface IntentRead {
  readonly entry: Entry;
  /** Whether an invalidation hides the value. The key's replicas have then been told the outcome. */
  readonly isInvalidated?: boolean;
  /** Whether the transaction may still commit. The entry is then the old one. */
  readonly isUndecided?: boolean;
}
