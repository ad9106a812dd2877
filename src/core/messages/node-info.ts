// Messages about the nodes themselves, not about cached data. The server layer handles those about secrets,
// software versions, the dashboard and pages. The core handles the /safez check, shutdown and recovery.

import type { RingId, Slot } from "../../base/ids.ts";

/** Announces which secrets the sender accepts. Sent once per connection, and whenever they change. */
export interface Secrets {
  readonly kind: "secrets";
  /** Fingerprints of at most 4 secrets, starting with the secret in use. */
  readonly fingerprints: readonly string[];
}

/** Announces the sender's software version, once per connection. */
export interface BuildInfo {
  readonly kind: "buildInfo";
  /** The release and its Git commit, as in `0.11.0+3f2a1c9`. */
  readonly build: string;
}

/** Announces the sender's memory budget, once per connection. */
export interface MemoryInfo {
  readonly kind: "memoryInfo";
  readonly bytes: number;
}

/** Requests the receiver's report for the dashboard. */
export interface AskReport {
  readonly kind: "askReport";
  /** The report includes only events after this time on the receiver's clock. */
  readonly sinceMs: number;
}

/** A node's report for the dashboard, in the format of `dashboard/node-and-cluster-reports.ts`. */
export interface Report {
  readonly kind: "report";
  /** The report as UTF-8 JSON. */
  readonly text: Uint8Array;
}

/** Asks for the state of the receiver's copy of a key, for the dashboard. */
export interface CopyQuery {
  readonly kind: "copyQuery";
  readonly id: number;
  readonly key: string;
}

export interface CopyReply {
  readonly kind: "copyReply";
  readonly id: number;
  /** As UTF-8 JSON, in the format of the page that `ringhold explain` reads. */
  readonly text: Uint8Array;
}

export type ReportMessage = AskReport | Report | CopyQuery | CopyReply;

/** A command's `GET` of one of the node's HTTP pages, sent over a link so that it is encrypted. */
export interface PageQuery {
  readonly kind: "pageQuery";
  /** The URL's path and query. */
  readonly target: string;
}

export interface PageReply {
  readonly kind: "pageReply";
  /** The HTTP status code. */
  readonly status: number;
  /** UTF-8 */
  readonly body: Uint8Array;
}

/** Asks whether the receiver is in sync, for /safez (`lifecycle/safe-to-stop-check.ts`). */
export interface SafetyQuery {
  readonly kind: "safetyQuery";
  /** When the query was sent, in the sender's monotonic clock. */
  readonly sentMs: number;
}

export interface SafetyReply {
  readonly kind: "safetyReply";
  /** The `sentMs` of the query that this reply answers. */
  readonly sentMs: number;
  readonly ringId: RingId | "";
  /** Whether the sender has no slot left to copy or repair, and no missed writes to hand off to peers. */
  readonly isInSync: boolean;
}

/** Tells a member that the sender is shutting down, or replies to that (`lifecycle/graceful-stop.ts`). */
export interface Stopping {
  readonly kind: "stopping";
  readonly isStopping: boolean;
  readonly isReply: boolean;
}

/**
 * Asks a member to drop all entries up to `version`, because they may be stale after the cluster lost its
 * majority. The member replies with the same message.
 */
export interface Forget {
  readonly kind: "forget";
  readonly version: number;
  readonly isReply: boolean;
}

/** Like {@link Forget}, for some slots only. The member replies with a {@link Forget}. */
export interface ForgetSlots {
  readonly kind: "forgetSlots";
  readonly version: number;
  readonly slots: readonly Slot[];
}
