// What nodes say to each other about data, on the path `peer`. `id` is unique per sender among those in
// flight. `ringId` is the sender's: a replica of another ring answers `ring` and both sides exchange records,
// so that no quorum is ever collected across two rings.

import type { RingId, Slot } from "../../base/ids.ts";
import type { InvalidationRules } from "../store/invalidations.ts";
import type { CountReply, Failure, GetReply, ScanReply, WriteReply } from "./replies.ts";
import type { CountRequest, GetRequest, ScanRequest, WriteRequest } from "./requests.ts";
import type { Entry, Outcome } from "./values.ts";

/** A member's copy of one key, whatever it is. */
export interface ReadReplica {
  readonly kind: "read";
  readonly id: number;
  /**
   * The sender's ring. Or the one before it: who lost the key's slot since is to say whether it knows the
   * operation.
   */
  readonly ringId: RingId;
  readonly key: string;
  /** When above 0: asks whether the operation is known, and fences all its attempts below `attempt`. */
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
  /**
   * When the operation began, in the receiver's monotonic clock; a replica that has counted for less time
   * cannot vouch that nobody knows it. 0 without an operation.
   */
  readonly begunAt: number;
}

export interface ReadReplicaReply {
  readonly kind: "readReply";
  readonly id: number;
  readonly status: "ok" | "ring" | "notReplica";
  /**
   * False while this replica is warming for the slot: its answer must not count towards a quorum. With
   * `notReplica`: whether it can tell of the ring before that the asked operation is not known there.
   */
  readonly counts: boolean;
  /**
   * It counts, and cannot know the asked operation: a change of the ring has given it the slot since the
   * operation began. That it does not know it means something only when a majority of the replicas of the
   * ring before do not know it either.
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
 * Store one version. `purpose` `client` is a foreground write, bound to the ring; the others merge by
 * version. `rehearsal` goes to who will keep the key under the planned ring, and is not answered. Clients
 * send it as well (`write/direct-writes.ts`).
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
 * "Store nothing older than this version under the key from now on, and say what you hold": how a change
 * begins that cannot be decided here alone (`write/proposer.ts`). For the rest as {@link ReadReplica}.
 */
export interface PromiseRequest extends Omit<ReadReplica, "kind"> {
  readonly kind: "promise";
  /** What the change will be stored as. */
  readonly version: number;
  readonly origin: number;
  /** Further operations that are asked about like the first; none began before `begunAt`. */
  readonly others: readonly RepeatedOperation[];
}

/** An attempt at an operation that may be done already. */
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

/** For the rest as {@link ReadReplicaReply}. */
export interface PromiseReply extends Omit<ReadReplicaReply, "kind"> {
  readonly kind: "promised";
  /**
   * Nothing was promised, because something at least as new as this is held, or promised to somebody; 0 when
   * it was.
   */
  readonly refusedBy: number;
  /** Where nothing is held: it may have been forgotten up to this version. */
  readonly floor: number;
  /** The operations that made the held entry, when they were several. */
  readonly operations: readonly DecidedOperation[];
  /**
   * One for each of the request's `others`. Empty when it has not counted since they began, and cannot tell.
   */
  readonly others: readonly RememberedOperation[];
  /** The held entry came as a caller's value that depends on nothing. */
  readonly isPlain: boolean;
  /** This replica counted when it stored `known`, whose version a node gave above all that it held. */
  readonly wasAboveHeld: boolean;
}

/**
 * One of the operations that went into a version, and what its repeats are answered with (`rememberedOf` in
 * decide.ts).
 */
export interface DecidedOperation {
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
  readonly number: number;
}

/**
 * Store what came out of changes that were decided on what is held. Answered with {@link ReplicateReply}.
 *
 * `basis`: `held`, it was decided on what the sender holds, and only a replica stores it that holds just that
 * version, or no value where there was none. `promised`: a majority has promised the entry's version.
 * `again`: so it has, and this is an older version that may have been stored by too few, under a new one.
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
  /** Those that it stands for; of an entry of one operation at most one that it has replaced. */
  readonly operations: readonly DecidedOperation[];
  readonly notAfter: number;
}

/**
 * A transaction has ended: what is prepared for it under these keys gives way to the outcome. Not answered.
 */
export interface Settle {
  readonly kind: "settle";
  /** The key of its record. */
  readonly record: string;
  readonly isCommitted: boolean;
  readonly keys: readonly string[];
}

/**
 * Clears whole slots up to a version on one replica. Version 0 only asks: how new what they hold is, and
 * whether the operation is known (`opClient` 0: no operation); its attempts below `attempt` are refused from
 * then on.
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
  /** Per slot of the request: whether this replica counts for it, and can vouch for what it does not know. */
  readonly counts: readonly boolean[];
  /** At or above the versions of all that the slots held before. */
  readonly newest: number;
  /** The version under which the operation cleared something here; 0 for none. */
  readonly known: number;
}

/**
 * A client's request handed on, once, to a node that can coordinate it. Its answer comes back in
 * {@link Forwarded}.
 */
export interface Forward {
  readonly kind: "forward";
  readonly id: number;
  readonly request: ForwardedRequest;
}

/**
 * What a node may hand on: what any replica can do, and questions about slots that only their replicas can
 * answer.
 */
export type ForwardedRequest = GetRequest | WriteRequest | ScanRequest | CountRequest;

export interface Forwarded {
  readonly kind: "forwarded";
  readonly id: number;
  readonly reply: GetReply | WriteReply | ScanReply | CountReply | Failure;
}

/** Asks a source for slots. A slot whose digest equals the source's is done without moving an entry. */
export interface Pull {
  readonly kind: "pull";
  readonly id: number;
  /** The ring for which the slots are wanted: the sender's current ring, or the one it would like to join. */
  readonly ringId: RingId;
  /** A rehearsal before the ring changes: the source answers from whatever ring it has. */
  readonly isRehearsal: boolean;
  /** At most 1,024, strictly ascending. */
  readonly slots: readonly Slot[];
  /** Of the asker's copy of each slot; same order. */
  readonly digests: readonly SlotDigest[];
  /** Within the first slot: only keys greater than this; "" for all. */
  readonly after: string;
}

/**
 * The same for copies that the receiver loaded from a snapshot, whether they count or not: where nobody is
 * left who counted, the newest of them do.
 */
export interface PullLoaded extends Omit<Pull, "kind" | "isRehearsal"> {
  readonly kind: "pullLoaded";
}

/**
 * The same for what is newer than the asker's snapshot: a {@link Pull} follows, and finds most slots alike.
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
   * For each done slot: whether the digests were equal, so that no entry had to move. Of a slot that the
   * source may not answer for, whether it is about to be: a change of the ring gave it the slot, and it has
   * not lost it since.
   */
  readonly isSame: readonly boolean[];
  /** Within the slot after the done ones: the last key sent; "" when none was. */
  readonly after: string;
  /** The source serves callers: the next question should leave it some time. */
  readonly isBusy: boolean;
}

/**
 * What was invalidated, as the sender knows it. Without rules it only asks how new what the receiver holds
 * is. Sent by whoever invalidates, and by everybody before anything that may make the receiver answer alone.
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
 * "Is there anything you still keep for me?" Answered at once; the asker repeats it until the answer is yes.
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
