// Messages about nodes themselves. The shell handles all but the safety messages; they never reach the core.

import type { RingId } from "../../base/ids.ts";

/**
 * Fingerprints of the secrets that the sender accepts, the one in use first. Sent once per connection, and
 * when they change.
 */
export interface Secrets {
  readonly kind: "secrets";
  /** At most 4. */
  readonly fingerprints: readonly string[];
}

/** Which build the sender runs. Said once per connection; the first release says nothing. */
export interface About {
  readonly kind: "about";
  /** As in `0.2.0+3f2a1c9`: the release, and the commit that it was made from. */
  readonly build: string;
}

/** Requests the receiver's report for the dashboard. */
export interface AskReport {
  readonly kind: "askReport";
  /** Only events after this instant of the receiver's clock. */
  readonly sinceMs: number;
}

/** The answer, as text that `dashboard/report.ts` knows. */
export interface Report {
  readonly kind: "report";
  /** JSON in UTF-8. */
  readonly text: Uint8Array;
}

/** Dashboard messages, handled by the shell. */
export type ReportMessage = AskReport | Report;

/** Asks whether the receiver is in sync, for /safez (`node/safety-check.ts`). */
export interface SafetyQuery {
  readonly kind: "safetyQuery";
  /** In the sender's monotonic clock. */
  readonly sentMs: number;
}

export interface SafetyReply {
  readonly kind: "safetyReply";
  /** Of the query. */
  readonly sentMs: number;
  readonly ringId: RingId | "";
  /** The sender has no slot to copy or to compare, and no hint for another member. */
  readonly isInSync: boolean;
}
