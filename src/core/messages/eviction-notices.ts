// Messages that keep the replicas of a key in agreement on eviction: which entries were purged (evicted, or
// their tombstones dropped), which were read, and how much room is left for pinned entries.

import type { MemberId } from "../../base/ids.ts";

/** The sender has evicted these versions, or dropped their tombstones. */
export interface Purged {
  readonly kind: "purged";
  /** The message ID. 0 means "these versions are stale": remove them even if pinned, and send no ack. */
  readonly id: number;
  /** The evicted versions, encoded by `eviction/packed-keys.ts`. */
  readonly versions: Uint8Array;
}

/** Confirms an eviction notice: the sender holds no older value for the keys, except `disputed` ones. */
export interface PurgeAck {
  readonly kind: "purgeAck";
  readonly id: number;
  /** The keys for which the sender still holds a value, as indexes into {@link Purged.versions}. */
  readonly disputed: readonly number[];
}

/**
 * Asks a replica why it lacks a key that others hold. The replica may have missed the write. Or it may have
 * evicted a newer version, in which case the others' value is stale.
 */
export interface AbsenceQuery {
  readonly kind: "absenceQuery";
  readonly id: number;
  readonly key: string;
  readonly version: number;
  readonly origin: number;
  readonly isUnevictable: boolean;
  /** The in-sync replicas that hold the version in question. */
  readonly holders: readonly MemberId[];
  /** When the `holders` were known to have this version, on the receiver's monotonic clock; 0 if unknown. */
  readonly askedAt: number;
}

/**
 * Why a replica lacks a version. To purge is to evict a value or drop a tombstone; a slot's floor is the
 * highest version that the replica has purged from it.
 *
 * - `aboveFloor`: it has not received the version yet, and would store it.
 * - `missed`: it never received the version and purged nothing newer, but the version is not above the floor.
 * - `gone`: it purged this version, or an asynchronous write that replaced it.
 * - `superseded`: it purged a newer version, which may or may not have been acknowledged.
 * - `unsure`: it may have purged the key, but no longer has a record of that.
 * - `retry`: the query is out of date and must be repeated.
 */
export type AbsenceCause = "aboveFloor" | "missed" | "gone" | "superseded" | "unsure" | "retry";

export interface AbsenceReply {
  readonly kind: "absenceReply";
  readonly id: number;
  readonly cause: AbsenceCause;
}

/** Reports keys that clients read at the sender, so that other replicas do not evict them. No reply. */
export interface Used {
  readonly kind: "used";
  /** The keys' slots and hashes, encoded by `eviction/packed-keys.ts`. */
  readonly keys: Uint8Array;
}

/** Warns that the sender will evict these keys unless another replica reports a read. No reply. */
export interface Idle extends Omit<Used, "kind"> {
  readonly kind: "idle";
}

export type KeyUse = Used | Idle;

/** Reports how many more bytes of pinned entries the sender can accept. No reply. */
export interface PinnedRoom {
  readonly kind: "pinnedRoom";
  readonly bytes: number;
}

export type PurgeMessage = Purged | PurgeAck | AbsenceQuery | AbsenceReply | KeyUse | PinnedRoom;
