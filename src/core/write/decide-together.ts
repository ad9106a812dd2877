// Several changes of one key, one after the other, as one version: pure rules over those of
// `replica/decide.ts`.

import type { ErrorCode } from "../../base/errors.ts";
import type { DecidedOperation } from "../messages/replicas.ts";
import type { WriteRequest } from "../messages/requests.ts";
import type { Change, Entry, Outcome } from "../messages/values.ts";
import { type Current, currentFor, type Decision, decide, FOUND_NOTHING } from "../replica/decide.ts";
import { isKept } from "../store/entry.ts";

/** What a change answers. */
export type ChangeOutcome =
  | { readonly status: "ok"; readonly outcome: Outcome }
  | { readonly status: "refused"; readonly code: ErrorCode; readonly message: string };

/** What is to be stored, without its version and operation. */
export type Content = Pick<Entry, "key" | "expiresAt" | "format" | "value">;

export interface DecidedTogether {
  /** One for each change, in their order. */
  readonly outcomes: readonly ChangeOutcome[];
  /** `undefined` when nothing is to be written. */
  readonly content: Content | undefined;
  /** Those of the changes that write. */
  readonly operations: readonly DecidedOperation[];
}

/** What else changes are decided on. */
export interface Circumstances {
  readonly wallMs: number;
  /**
   * Whether a delete that finds nothing leaves a tombstone all the same: another replica may hold what it was
   * to delete.
   */
  readonly marksDeletes: boolean;
  /** Whether what was loaded is invalidated since the version that it was made from. */
  isInvalidated(change: Change): boolean;
}

/**
 * @param held What is held under the key, be it a tombstone or expired.
 */
export function decideTogether(
  requests: readonly WriteRequest[],
  held: Entry | undefined,
  { wallMs, marksDeletes, isInvalidated }: Circumstances,
): DecidedTogether {
  const outcomes: ChangeOutcome[] = [];
  const operations: DecidedOperation[] = [];
  let there: Current | undefined = held;
  let content: Content | undefined;
  for (const request of requests) {
    const { key, change } = request;
    const current = isInvalidated(change) ? undefined : currentFor(change, there, wallMs);
    // A load's placeholder, or a stale value, is nothing to a reader; left in place it would let the load
    // finish.
    const isMarked =
      change.type === "delete" && (marksDeletes || (there !== undefined && isKept(there, wallMs)));
    const decision = markedIf(isMarked, decide(change, current, wallMs));
    outcomes.push(outcomeOf(decision));
    if (decision.type !== "write") continue;
    const { value, format, expiresAt } = decision;
    content = { key, value, format, expiresAt };
    there = { value, format, expiresAt, version: NO_VERSION };
    const { opClient, opSeq, attempt } = request;
    operations.push({ opClient, opSeq, attempt, number: numberOf(decision, content) });
  }
  return { outcomes, content, operations };
}

/** Nobody can name the version that is being made. */
const NO_VERSION = 0;

function outcomeOf(decision: Decision): ChangeOutcome {
  if (decision.type !== "refuse") return { status: "ok", outcome: decision.outcome };
  const { code, message } = decision;
  return { status: "refused", code, message };
}

function markedIf(isMarked: boolean, decision: Decision): Decision {
  if (!isMarked || decision.type !== "keep") return decision;
  return { type: "write", outcome: false, value: undefined, format: FOUND_NOTHING, expiresAt: 0 };
}

/** As `rememberedOf` in `decide.ts` says it of an entry of one operation. */
function numberOf({ outcome }: Extract<Decision, { type: "write" }>, { value, format }: Content): number {
  if (value === undefined) return format;
  if (typeof outcome === "number") return outcome;
  return 0;
}
