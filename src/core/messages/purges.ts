// Messages that keep the replicas of a key in agreement on eviction: what was purged, what was used, and how
// much room is left for pinned entries. Sent only to nodes with the capability `purges`.

import type { MemberId } from "../../base/ids.ts";

/** The sender has evicted these versions, or dropped their tombstones. */
export interface Purged {
  readonly kind: "purged";
  /**
   * 0 for the order of a quorum read to remove a stale value: it is not answered, and covers pinned entries.
   */
  readonly id: number;
  /** As `purge/packed-keys.ts` packs them. */
  readonly versions: Uint8Array;
}

/** Confirms a {@link Purged}: the sender holds nothing older under these keys, but for the disputed ones. */
export interface PurgeAck {
  readonly kind: "purgeAck";
  readonly id: number;
  /** Indexes into the versions. */
  readonly disputed: readonly number[];
}

/** Asks a replica that lacks a key whether the version that others hold is stale. */
export interface AbsenceQuery {
  readonly kind: "absenceQuery";
  readonly id: number;
  readonly key: string;
  readonly version: number;
  readonly origin: number;
  readonly isUnevictable: boolean;
  /** In-sync replicas that hold the version. */
  readonly holders: readonly MemberId[];
  /** When the holders were asked, in the receiver's monotonic clock; 0 for unknown. */
  readonly askedAt: number;
}

/**
 * Why a replica lacks a version.
 *
 * - `aboveFloor`: it has not received the version yet, and would store it.
 * - `missed`: it never received the version, and purged nothing newer under the key. Its floor refuses it.
 * - `gone`: it purged this version, or an asynchronous write that replaced it.
 * - `superseded`: it purged a newer version, which may or may not have been acknowledged.
 * - `unsure`: it purged something of the slot that the holders never confirmed, and no longer knows the key.
 * - `retry`: the question is out of date.
 */
export type AbsenceCause = "aboveFloor" | "missed" | "gone" | "superseded" | "unsure" | "retry";

export interface AbsenceReply {
  readonly kind: "absenceReply";
  readonly id: number;
  readonly cause: AbsenceCause;
}

/** Callers have read these keys at the sender. Not answered. */
export interface Used {
  readonly kind: "used";
  /** As `purge/packed-keys.ts` packs them. */
  readonly keys: Uint8Array;
}

/** The sender will evict these keys unless it hears of a use. Not answered. */
export interface Idle extends Omit<Used, "kind"> {
  readonly kind: "idle";
}

export type KeyUse = Used | Idle;

/** Bytes that the sender can still admit for pinned entries. Not answered. */
export interface PinnedRoom {
  readonly kind: "pinnedRoom";
  readonly bytes: number;
}

export type PurgeMessage = Purged | PurgeAck | AbsenceQuery | AbsenceReply | KeyUse | PinnedRoom;
