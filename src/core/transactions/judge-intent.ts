// What a replica (`commit-participant.ts`) makes of a write intent after it has looked up the transaction's
// record, as one pure table.

import type { TransactionOutcome } from "../store/write-intents.ts";

export interface IntentFindings {
  /** `undefined` if there is no record, and "unknown" if it could not be read. */
  readonly record: TransactionOutcome | undefined | "unknown";
  /** Whether the intent is so old that its record may have expired. */
  readonly mayBeExpired: boolean;
  /** Whether a clear may have reached the record since the key was prepared. */
  readonly mayBeCleared: boolean;
  /** Whether an invalidation has removed the intent's old or new value. */
  readonly isInvalidated: boolean;
}

export type IntentVerdict = TransactionOutcome | "unknown" | "mustAbort" | "undecided";

/** Returns the verdict of the first row that matches. */
export function judgeIntent({
  record,
  mayBeExpired,
  mayBeCleared,
  isInvalidated,
}: IntentFindings): IntentVerdict {
  // 1. The record decides. If it cannot be read, nothing does.
  if (record !== undefined) return record;
  // 2. Nobody can tell any more, so neither value may be served.
  if (mayBeExpired) return "lost";
  // 3. The transaction may have committed. The clear is about to remove the intent too.
  if (mayBeCleared) return "unknown";
  // 4. The transaction could only have committed before the invalidation.
  if (isInvalidated) return "mustAbort";
  // 5. The old value still holds.
  return "undecided";
}
