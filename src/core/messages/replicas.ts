// Replication messages between nodes, on the path `peer`. `id` is unique per sender among those in flight.
// `ringId` is the sender's: a replica with another ring answers `ring` and both sides exchange records, so
// that no quorum is ever collected across two rings.

import type { RingId, Slot } from "../../base/ids.ts";
import type { InvalidationRules } from "../store/invalidations.ts";
import type { Entry, Outcome } from "./values.ts";

/** Reads a replica's entry for one key, including a tombstone or an expired entry. */
export interface ReadReplica {
  readonly kind: "read";
  readonly id: number;
  /**
   * The sender's ring, or the previous one to ask a former replica of the slot whether it knows the
   * operation.
   */
  readonly ringId: RingId;
  readonly key: string;
  /** When above 0: asks whether the operation is known, and fences all its attempts below `attempt`. */
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
  /**
   * When the operation began, in the receiver's monotonic clock; 0 without an operation. A replica that came
   * into sync later cannot vouch that the operation was never applied.
   */
  readonly begunAt: number;
}

export interface ReadReplicaReply {
  readonly kind: "readReply";
  readonly id: number;
  readonly status: "ok" | "ring" | "notReplica";
  /**
   * Whether this replica is in sync for the slot. False while it is warming: its answer must not count
   * towards a quorum. With `notReplica`: whether it can vouch that the operation is unknown to it under the
   * previous ring.
   */
  readonly counts: boolean;
  /**
   * With `counts`: a ring change gave this replica the slot after the operation began, so it cannot know the
   * operation. That proves something only if a majority of the previous ring's replicas do not know it
   * either.
   *
   * Without `counts`: it has been refilling since before the operation began, so it was in no majority for
   * it.
   */
  readonly isNewcomer: boolean;
  /** The held entry, be it a tombstone or expired; `undefined` when nothing is held. */
  readonly entry: Entry | undefined;
  /** Everything of the slot up to this version is known to be deleted; 0 for none. */
  readonly clearedVersion: number;
  /** The asked operation, when this replica stored it: its version, and the number if it was an increment. */
  readonly known: { readonly version: number; readonly outcome: Outcome } | undefined;
}

/**
 * Stores one version. `purpose` `client` is a foreground write, bound to the ring; the others merge by
 * version. `rehearsal` (pre-copy) goes to the key's replicas in the planned ring, and is not answered.
 * Clients also send this message, on the fast path (`write/direct-writes.ts`).
 */
export interface Replicate {
  readonly kind: "replicate";
  readonly id: number;
  readonly ringId: RingId;
  readonly purpose: "client" | "repair" | "hint" | "rehearsal";
  readonly entry: Entry;
  /**
   * Refused when the replica holds a version above this. At most `entry.version - 1`, or `entry.version` when
   * it is the same write again.
   */
  readonly over: number;
  /** In the receiver's monotonic clock, 0 for none: refused later. */
  readonly notAfter: number;
}

/**
 * `stored`: held now (or already). `newer`: refused, `heldVersion` says what is held. `fenced`: a later
 * attempt of the same operation took over. `late`: past `notAfter`. `clock`: the version is too far in the
 * future. `ring`: another ring.
 */
export type ReplicateStatus =
  | "stored"
  | "newer"
  | "fenced"
  | "late"
  | "clock"
  | "ring"
  | "notReplica"
  | "full";

export interface ReplicateReply {
  readonly kind: "replicated";
  readonly id: number;
  readonly status: ReplicateStatus;
  readonly counts: boolean;
  readonly heldVersion: number;
}

/**
 * Paxos prepare: the replica promises to store nothing older than this ballot under the key, and returns its
 * entry. It starts a conditional write that the coordinator cannot decide from its own copy
 * (`write/proposer.ts`). Other fields as in {@link ReadReplica}.
 */
export interface PromiseRequest extends Omit<ReadReplica, "kind"> {
  readonly kind: "promise";
  /** The ballot: the version that the write will be stored as. */
  readonly version: number;
  readonly origin: number;
  /** Further retried operations to look up like the first; none began before `begunAt`. */
  readonly others: readonly RepeatedOperation[];
}

/** A retry of an operation that may already have been applied. */
export interface RepeatedOperation {
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
}

/** What a replica remembers of an operation; version 0 for nothing. */
export interface RememberedOperation {
  readonly version: number;
  readonly number: number;
}

/** Paxos promise. Other fields as in {@link ReadReplicaReply}. */
export interface PromiseReply extends Omit<ReadReplicaReply, "kind"> {
  readonly kind: "promised";
  /** The version, held or promised, that made the replica refuse the ballot; 0 when it promised. */
  readonly refusedBy: number;
  /** When no entry is held: one may have been purged, up to this version. */
  readonly floor: number;
  /** The operations that made the held entry, when they were several. */
  readonly operations: readonly DecidedOperation[];
  /** One for each of the request's `others`. Empty if the replica has not been in sync since they began. */
  readonly others: readonly RememberedOperation[];
  /** The held entry came from an unconditional write. */
  readonly isPlain: boolean;
  /**
   * This replica was in sync when it stored `known`, whose version a node assigned above all that it held.
   */
  readonly wasAboveHeld: boolean;
}

/**
 * One of the operations batched into a version, and the outcome for its retries (`rememberedOf` in
 * decide.ts).
 */
export interface DecidedOperation {
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
  readonly number: number;
}

/**
 * Paxos accept: stores the result of conditional writes. Answered with {@link ReplicateReply}.
 *
 * `basis` is one of:
 * - `held`: decided on the sender's own entry, without a prepare phase. A replica accepts only if it holds
 *   exactly that version, or no value where the sender had none.
 * - `promised`: a majority has promised the entry's version.
 * - `again`: as `promised`, but it proposes again an older version that too few replicas may have stored.
 */
export interface Decide {
  readonly kind: "decide";
  readonly id: number;
  readonly ringId: RingId;
  readonly entry: Entry;
  readonly basis: "held" | "promised" | "again";
  /**
   * The version that it was decided on, 0 for none; and whether that was a value, and no tombstone or
   * expired.
   */
  readonly baseVersion: number;
  readonly baseOrigin: number;
  readonly hadValue: boolean;
  /** The operations in this version. For an entry of a single operation: at most one that it replaced. */
  readonly operations: readonly DecidedOperation[];
  readonly notAfter: number;
}

/** Ends a transaction: commits or aborts its prepared values under these keys. Not answered. */
export interface Settle {
  readonly kind: "settle";
  /** The key of its record. */
  readonly record: string;
  readonly isCommitted: boolean;
  readonly keys: readonly string[];
}

/**
 * Clears whole slots up to a version on one replica. Version 0 only asks for the slots' newest version and
 * whether the operation is known (`opClient` 0: no operation), and fences its attempts below `attempt`.
 */
export interface ClearReplica {
  readonly kind: "clearReplica";
  readonly id: number;
  readonly ringId: RingId;
  readonly slots: readonly Slot[];
  readonly version: number;
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
  /** As in {@link ReadReplica}. */
  readonly begunAt: number;
}

export interface ClearReplicaReply {
  readonly kind: "clearReplicaReply";
  readonly id: number;
  /** `fenced`: a later attempt of the same operation took over. */
  readonly status: "ok" | "ring" | "fenced";
  /**
   * Per slot of the request: whether this replica is in sync, and can vouch that it never saw the operation.
   */
  readonly counts: readonly boolean[];
  /** At or above the versions of all that the slots held before. */
  readonly newest: number;
  /** The version under which the operation cleared something here; 0 for none. */
  readonly known: number;
}

/** Requests slots from a source, for transfer or anti-entropy. A slot with equal digests moves no entries. */
export interface Pull {
  readonly kind: "pull";
  readonly id: number;
  /** The ring for which the slots are wanted: the sender's current ring, or the one it would like to join. */
  readonly ringId: RingId;
  /** A pre-copy before the ring changes: the source answers under whatever ring it has. */
  readonly isRehearsal: boolean;
  /** At most 1,024, strictly ascending. */
  readonly slots: readonly Slot[];
  /** Of the asker's copy of each slot; same order. */
  readonly digests: readonly SlotDigest[];
  /** Within the first slot: only keys greater than this; "" for all. */
  readonly after: string;
}

/**
 * A {@link Pull} of data that the receiver loaded from a snapshot, in sync or not. When no in-sync replica is
 * left, the newest loaded copies are used.
 */
export interface PullLoaded extends Omit<Pull, "kind" | "isRehearsal"> {
  readonly kind: "pullLoaded";
}

/**
 * A {@link Pull} of entries newer than the sender's snapshot. A full pull follows, and finds most slots
 * equal.
 */
export interface PullNewer extends Omit<Pull, "kind" | "isRehearsal"> {
  readonly kind: "pullNewer";
  /** Only entries above this version. */
  readonly since: number;
}

/**
 * Sum modulo 2^53 of the hashes of (key, version, origin) over a slot's entries and tombstones, and how many
 * there are.
 */
export interface SlotDigest {
  readonly sum: number;
  readonly count: number;
}

export interface PullReply {
  readonly kind: "pulled";
  readonly id: number;
  readonly status: "ok" | "ring";
  /**
   * Entries and tombstones, in the order of the slots asked for; at most 128 KiB or 128 (always at least
   * one).
   */
  readonly entries: readonly Entry[];
  /** How many of the slots asked for are done, from the first. */
  readonly slotsDone: number;
  /**
   * For each done slot: its floor and cleared version, and whether the source was entitled to answer for it.
   */
  readonly floors: readonly number[];
  readonly cleared: readonly number[];
  readonly entitled: readonly boolean[];
  /**
   * For each done slot: whether the digests were equal, so that no entry had to move. If the source is not
   * entitled to answer for the slot: whether it soon will be, because a ring change gave it the slot and it
   * has not lost it since.
   */
  readonly isSame: readonly boolean[];
  /** Within the slot after the done ones: the last key sent; "" when none was. */
  readonly after: string;
  /** Backpressure: the source is serving clients, so the next pull should wait a little. */
  readonly isBusy: boolean;
}

/**
 * The sender's invalidation rules. Without rules it only asks for the receiver's newest version. Sent by the
 * coordinator of an invalidation, and by any node before a message that may let the receiver answer reads
 * alone.
 */
export interface Invalidate extends InvalidationRules {
  readonly kind: "invalidate";
  readonly id: number;
}

export interface Invalidated {
  readonly kind: "invalidated";
  readonly id: number;
  /** At or above the versions of all that the sender holds. */
  readonly newest: number;
}

/**
 * Hinted handoff: asks whether the receiver still holds hints for the sender. Answered at once; the sender
 * repeats it until they are drained.
 */
export interface CatchUp {
  readonly kind: "catchUp";
  readonly id: number;
}

export interface CatchUpReply {
  readonly kind: "catchUpReply";
  readonly id: number;
  /** True when no hint for the asker is left here. */
  readonly isDrained: boolean;
  /** Slots for which hints overflowed: the asker must pull them. At most 16,384, ascending. */
  readonly slots: readonly Slot[];
}
