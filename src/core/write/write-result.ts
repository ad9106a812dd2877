// The result type of a write, and the failures that Paxos writes and plain quorum writes have in common.

import type { ErrorCode } from "../../base/errors.ts";
import type { Outcome } from "../messages/values.ts";

/** `applied: "no"` means that no replica can have stored the write; every other failure is "maybe". */
export type WriteResult =
  | {
      readonly status: "ok";
      readonly outcome: Outcome;
      /** For a list: the results of its calls, unless they must be looked up (`kept-results.ts`). */
      readonly results?: Uint8Array | undefined;
      /** Whether as many replicas as the write mode requires have just confirmed that they stored it. */
      readonly isReplicated?: boolean;
    }
  | {
      readonly status: "failed";
      readonly code: ErrorCode;
      readonly message: string;
      readonly applied: "no" | "maybe";
      readonly elsewhere: boolean;
    };

type WriteFailure = Extract<WriteResult, { status: "failed" }>;

export const REASONS = Object.freeze({
  noMajority: "No majority of the key's replicas can be reached",
  notAcknowledged: "Not enough replicas acknowledged the write in time",
  takenOver: "This attempt of the write was cancelled because the client has retried it",
  mayBeHeld: "Most nodes failed and the lock may still be held: try again after one lease duration",
  yielded: "Another replica is coordinating the writes of this key",
  callerGone: "The write's deadline expired before it could be applied",
});

/** The failure of a retry that replicas can no longer recognise. Further retries would only be older. */
export const FORGOTTEN: WriteFailure = Object.freeze({
  status: "failed",
  code: "ERR_TIMEOUT",
  message: "The write may have been applied, and is too old to be retried safely: read the key to find out",
  applied: "maybe",
  elsewhere: false,
});

/** The failure for a write whose deadline expired before it started. */
export const TOO_LATE: WriteFailure = Object.freeze(
  failure("ERR_TIMEOUT", "Write deadline expired while the request was queued", false),
);

/**
 * Builds an error that lets the client retry on another node. If `mayBeStored` is true, the error's code is
 * `ERR_TIMEOUT` instead of `code`.
 */
export function failure(code: ErrorCode, message: string, mayBeStored: boolean): WriteFailure {
  const applied = mayBeStored ? "maybe" : "no";
  return { status: "failed", code: mayBeStored ? "ERR_TIMEOUT" : code, message, applied, elsewhere: true };
}

/** The failure of a change that is invalid for the current value, so a retry would not help. */
export function refusal({
  code,
  message,
}: {
  readonly code: ErrorCode;
  readonly message: string;
}): WriteResult {
  return { status: "failed", code, message, applied: "no", elsewhere: false };
}
