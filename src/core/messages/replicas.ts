// Replication messages between nodes, on the path `peer`. `id` is unique per sender among those in flight.
// `ringId` names the sender's ring. A replica on another ring refuses with the status `ring`, so that no
// quorum spans two rings, and the two nodes then exchange their member records.

import type { RingId, Slot } from "../../base/ids.ts";
import type { InvalidationRules } from "../store/invalidation-rules.ts";
import type { Entry, Outcome } from "./values.ts";

/** Reads a replica's entry for one key, including a tombstone or an expired entry. */
export interface ReadReplica {
  readonly kind: "read";
  readonly id: number;
  /** The sender's ring ID, or the previous ring's ID when asking former replicas about a retried write. */
  readonly ringId: RingId;
  readonly key: string;
  /** With `opSeq`, a retried write to look up; 0 for none. The replica then rejects its earlier attempts. */
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
  /**
   * When the operation began, in the receiver's monotonic clock; 0 without an operation. A replica that
   * copied the slot after this time cannot be sure that the operation was never applied.
   */
  readonly begunAt: number;
}

export interface ReadReplicaReply {
  readonly kind: "readReply";
  readonly id: number;
  readonly status: "ok" | "ring" | "notReplica";
  /**
   * Whether this reply counts towards a quorum: false while the replica is still copying the slot. A node
   * that has lost the slot (`notReplica`) says true if it was in sync from the operation's start until then.
   */
  readonly counts: boolean;
  /**
   * Whether this replica was too new to have seen the first attempt of a retried write. If `counts` is true,
   * it gained the slot after the write began, so the previous replicas must be asked too. If `counts` is
   * false, it has been copying the slot all along, so it was in none of the write's quorums.
   */
  readonly isNewcomer: boolean;
  /** The replica's entry, which may be a tombstone or expired; `undefined` if it has none. */
  readonly entry: Entry | undefined;
  /** The version up to which `clear` has removed the slot's entries; 0 for none. */
  readonly clearedVersion: number;
  /** The version and outcome of the retried write that the request asked about, if it was applied here. */
  readonly known: { readonly version: number; readonly outcome: Outcome } | undefined;
}

/**
 * Stores one version of a key on a replica. Sent by nodes, and by clients on the fast path. The `purpose` is
 * a client's write (`client`), a read repair (`repair`), hinted handoff (`hint`), or an advance copy for a
 * node that is about to become a replica (`rehearsal`). Only `client` needs both sides to have the same ring.
 */
export interface Replicate {
  readonly kind: "replicate";
  readonly id: number;
  readonly ringId: RingId;
  readonly purpose: "client" | "repair" | "hint" | "rehearsal";
  readonly entry: Entry;
  /** The highest stored version that this write may overwrite. At most `entry.version`. */
  readonly over: number;
  /** The deadline in the receiver's monotonic clock, after which the write is refused; 0 for none. */
  readonly notAfter: number;
}

/**
 * A replica's answer to a write. `stored`: it has the version. `newer`: it has a newer one, `heldVersion`.
 * `fenced`: a later attempt of the same operation took over. `late`: the deadline has passed. `clock`: the
 * version is too far in the future. `ring`: the replica uses another ring.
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
 * (`write/paxos-proposer.ts`). Other fields as in {@link ReadReplica}.
 */
export interface PromiseRequest extends Omit<ReadReplica, "kind"> {
  readonly kind: "promise";
  /** The ballot: the version that the write will be stored as. */
  readonly version: number;
  readonly origin: number;
  /** Other retried writes in the same batch. The replica reports whether it has already applied each. */
  readonly others: readonly RepeatedOperation[];
}

/** A retry of an operation that may already have been applied. */
export interface RepeatedOperation {
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
}

/** A replica's deduplication record of an operation; version 0 if it has no record. */
export interface RememberedOperation {
  readonly version: number;
  readonly number: number;
}

/** Paxos promise: the reply to a prepare. The inherited fields are as in {@link ReadReplicaReply}. */
export interface PromiseReply extends Omit<ReadReplicaReply, "kind"> {
  readonly kind: "promised";
  /** If the replica refused the ballot: the higher version that it has stored or promised. Otherwise 0. */
  readonly refusedBy: number;
  /** If the replica has no entry: the highest version that it may have evicted from the key's slot. */
  readonly floor: number;
  /** The operations that were batched into the replica's entry, if there were several. */
  readonly operations: readonly DecidedOperation[];
  /** What the replica recorded for each retried write in the request. Empty if it may have missed some. */
  readonly others: readonly RememberedOperation[];
  /** Whether the replica's entry came from an unconditional write. */
  readonly isPlain: boolean;
  /** Whether the retried write was newer than the stored entry when this in-sync replica received it. */
  readonly wasAboveHeld: boolean;
}

/** A client operation that was applied as part of a batch, with the result to return if it is retried. */
export interface DecidedOperation extends RepeatedOperation {
  readonly number: number;
}

/**
 * Paxos accept: stores the result of conditional writes. Answered with {@link ReplicateReply}.
 *
 * `basis` is one of:
 * - `held`: decided on the sender's own entry, without a prepare phase. A replica accepts only if it holds
 *   exactly that version, or no value where the sender had none.
 * - `promised`: a majority has promised the entry's version.
 * - `again`: as `promised`, but re-proposes an earlier write that may not have reached a majority.
 */
export interface Decide {
  readonly kind: "decide";
  readonly id: number;
  readonly ringId: RingId;
  readonly entry: Entry;
  readonly basis: "held" | "promised" | "again";
  /** The version of the entry that the conditional write was computed from; 0 if there was no entry. */
  readonly baseVersion: number;
  readonly baseOrigin: number;
  readonly hadValue: boolean;
  /** For deduplicating retries: the operations batched into this write, or else the one it overwrites. */
  readonly operations: readonly DecidedOperation[];
  readonly notAfter: number;
}

/** Ends a transaction: commits or aborts its prepared values under these keys. Not answered. */
export interface Settle {
  readonly kind: "settle";
  /** The key of the transaction's record, which stores whether it committed. */
  readonly record: string;
  readonly isCommitted: boolean;
  readonly keys: readonly string[];
}

/**
 * Tells one replica to clear whole slots up to `version`. Version 0 is only a query: the replica reports the
 * slots' newest version and whether this clear already ran, and then rejects the clear's earlier attempts.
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
  /** When the operation began, in the receiver's monotonic clock; 0 without an operation. */
  readonly begunAt: number;
}

export interface ClearReplicaReply {
  readonly kind: "clearReplicaReply";
  readonly id: number;
  /** `ring`: the replica uses another ring. `fenced`: a newer retry of this clear has replaced this one. */
  readonly status: "ok" | "ring" | "fenced";
  /** Per requested slot: whether this reply counts towards the quorum, which needs an in-sync replica. */
  readonly counts: readonly boolean[];
  /** An upper bound on the versions that the slots held before this request. */
  readonly newest: number;
  /** If an earlier attempt of this clear already ran on this replica: the version that it used. Else 0. */
  readonly known: number;
}

/** Requests slots from a source, for transfer or anti-entropy. A slot with equal digests moves no entries. */
export interface Pull {
  readonly kind: "pull";
  readonly id: number;
  /** The ring for which the slots are wanted: the sender's current ring, or the one it would like to join. */
  readonly ringId: RingId;
  /** Whether the slots are copied ahead of a ring change. If so, the two nodes' rings need not match. */
  readonly isRehearsal: boolean;
  /** The slots to copy: at most 1,024, strictly ascending. */
  readonly slots: readonly Slot[];
  /** The digest of the sender's copy of each slot, in the order of `slots`. */
  readonly digests: readonly SlotDigest[];
  /** Resumes the first slot after this key; "" starts at the beginning. */
  readonly after: string;
}

/**
 * A {@link Pull} of the data that the receiver loaded from its snapshot, even if it is not in sync. Used when
 * no in-sync replica is left.
 */
export interface PullLoaded extends Omit<Pull, "kind" | "isRehearsal"> {
  readonly kind: "pullLoaded";
}

/** Requests only the entries written since the sender's snapshot, to shorten the full copy that follows. */
export interface PullNewer extends Omit<Pull, "kind" | "isRehearsal"> {
  readonly kind: "pullNewer";
  /** The source sends only entries above this version. */
  readonly since: number;
}

/** A slot's digest for anti-entropy: the sum mod 2^53 of its (key, version, origin) hashes, and a count. */
export interface SlotDigest {
  readonly sum: number;
  readonly count: number;
}

export interface PullReply {
  readonly kind: "pulled";
  readonly id: number;
  readonly status: "ok" | "ring";
  /** Values and tombstones in slot order: at most 128 entries or 128 KiB, unless one entry is larger. */
  readonly entries: readonly Entry[];
  /** How many of the requested slots, from the first, are now completely sent. */
  readonly slotsDone: number;
  /** Per fully sent slot: the highest version that the source has evicted from it. */
  readonly floors: readonly number[];
  readonly cleared: readonly number[];
  readonly entitled: readonly boolean[];
  /**
   * Per fully sent slot: whether both copies had the same digest, so that no entry was sent. If `entitled` is
   * false for the slot, true means instead that the source is still copying it: ask again later.
   */
  readonly isSame: readonly boolean[];
  /** The last key sent of the first unfinished slot; "" if none was sent. */
  readonly after: string;
  /** Backpressure: the source is serving clients, so the next pull should wait a little. */
  readonly isBusy: boolean;
}

/**
 * Sends tag and prefix invalidations to a peer; with none, asks for the peer's newest version. Sent by an
 * invalidation's coordinator, and by any node to a peer that is catching up.
 */
export interface Invalidate extends InvalidationRules {
  readonly kind: "invalidate";
  readonly id: number;
}

export interface Invalidated {
  readonly kind: "invalidated";
  readonly id: number;
  /** An upper bound on all versions that the sender stores. */
  readonly newest: number;
}

/** Asks whether the receiver still has hints for the sender. Repeated until the hints are drained. */
export interface CatchUp {
  readonly kind: "catchUp";
  readonly id: number;
}

export interface CatchUpReply {
  readonly kind: "catchUpReply";
  readonly id: number;
  /** Whether the replying node has no hints left for the asking node. */
  readonly isDrained: boolean;
  /** Slots that the asking node must copy, because hints for them were dropped. At most 16,384, ascending. */
  readonly slots: readonly Slot[];
}

export type ReplicationMessage =
  | ReadReplica
  | ReadReplicaReply
  | Replicate
  | ReplicateReply
  | PromiseRequest
  | PromiseReply
  | Decide
  | Settle
  | ClearReplica
  | ClearReplicaReply
  | Pull
  | PullLoaded
  | PullNewer
  | PullReply
  | CatchUp
  | CatchUpReply
  | Invalidate
  | Invalidated;
