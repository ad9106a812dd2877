// Client requests to a node. `id` is unique per connection among those in flight (uint32). `notAfter` is a
// deadline in the receiver's monotonic clock, past which it must not start the work; 0 for none.

import type { RingId, Slot } from "../../base/ids.ts";
import type { Replicate } from "./replicas.ts";
import type { Change, ReadScope, WriteMode } from "./values.ts";

/**
 * `value`: format and bytes. `entry`: also version and expiry. `exists`: neither, only whether it is there.
 */
export type Want = "value" | "entry" | "exists";

export interface GetRequest {
  readonly kind: "get";
  readonly id: number;
  readonly key: string;
  readonly read: ReadScope;
  readonly want: Want;
  readonly notAfter: number;
}

export interface WriteRequest {
  readonly kind: "write";
  readonly id: number;
  readonly key: string;
  readonly change: Change;
  readonly write: WriteMode;
  /** The operation: the caller's client id (safe integer above 0) and a number it never uses twice. */
  readonly opClient: number;
  readonly opSeq: number;
  /** 1 for the first try of the operation, one more for each that follows on any node. */
  readonly attempt: number;
  /** The receiving replica must not forward the write: the client has found the usual coordinator slow. */
  readonly isDecidedHere: boolean;
  readonly notAfter: number;
  /**
   * When the call began, in the receiver's monotonic clock, early rather than late; 0 for unknown, 1 for
   * before its process began.
   */
  readonly begunAt: number;
}

/** Keys of some slots, in slot order of the request, for those greater than `after` within the first slot. */
export interface ScanRequest {
  readonly kind: "scan";
  readonly id: number;
  /** At most 1,024, strictly ascending. */
  readonly slots: readonly Slot[];
  readonly after: string;
  readonly prefix: string;
  /** 1 to 1,000 keys. */
  readonly limit: number;
  /**
   * Answers from this node alone, and only for slots in which it is known to have all acknowledged writes.
   */
  readonly isAlone: boolean;
}

/**
 * Deletes everything in the slots that was written before the request arrived. An operation like a
 * {@link WriteRequest}: applied once.
 */
export interface ClearRequest {
  readonly kind: "clear";
  readonly id: number;
  readonly slots: readonly Slot[];
  readonly opClient: number;
  readonly opSeq: number;
  readonly attempt: number;
  readonly notAfter: number;
  readonly begunAt: number;
}

/** Live entries of the given slots on this node. */
export interface CountRequest {
  readonly kind: "count";
  readonly id: number;
  readonly slots: readonly Slot[];
}

/** `leave`: hand over the slots and leave for good. `evict`: an operator says that `member` is gone. */
export interface CommandRequest {
  readonly kind: "command";
  readonly id: number;
  readonly command: "leave" | "evict";
  readonly member: string;
}

/**
 * Requests another zone or weight for the node; `undefined` keeps the value. Answered when the request is
 * recorded, long before the ring changes.
 */
export interface PlaceRequest {
  readonly kind: "place";
  readonly id: number;
  readonly zone: string | undefined;
  /** 1 to 64. */
  readonly weight: number | undefined;
}

/** Asks the node to write a snapshot now. Answered when it is on the disk. */
export interface SnapshotRequest {
  readonly kind: "snapshot";
  readonly id: number;
}

/** Sent on client and peer links; answered with {@link Pong}. Times are the sender's. */
export interface Ping {
  readonly kind: "ping";
  readonly sentMs: number;
}

/**
 * Stampede protection: asks for the fresh value, or else for a load lease. One client at a time holds the
 * lease, which ends when its connection closes or is silent for a second. Needs the capability `loads`.
 */
export interface ClaimRequest {
  readonly kind: "claim";
  readonly id: number;
  readonly key: string;
  /**
   * With a `waitMs` of 0: early refresh of a fresh value that is about to expire. With more: the client has
   * waited long enough for another client's load, and asks to load as well.
   */
  readonly isEarly: boolean;
  /** How long the client waits for another client's load when there is no stale value. */
  readonly waitMs: number;
  readonly notAfter: number;
}

/** Releases a load lease. */
export interface ReleaseRequest {
  readonly kind: "release";
  readonly id: number;
  readonly key: string;
  readonly version: number;
  /**
   * How long no other client should load the key, provided a stale value can be served. It also tells how the
   * load ended. 0: it tried to store. {@link ABANDONED_REST_MS}: its callers left, and it may still store.
   * More: it failed or had nothing to store.
   */
  readonly restMs: number;
}

/** See {@link ReleaseRequest.restMs}. */
export const ABANDONED_REST_MS = 1;

/** Invalidates every entry written before the request arrived that has one of the tags or key prefixes. */
export interface InvalidateRequest {
  readonly kind: "invalidateAll";
  readonly id: number;
  /** Hashes of the tags, as in entry metadata. */
  readonly tags: readonly number[];
  readonly prefixes: readonly string[];
  readonly notAfter: number;
}

/**
 * An idempotent invalidation in two steps, each of which may be repeated or arrive late. With `version` 0 it
 * changes nothing, and is answered with a version above every acknowledged write. With that version it
 * invalidates the entries up to it. The answer is `written`. Needs the capability `invalidate-up-to`.
 */
export interface InvalidateUpToRequest extends Omit<InvalidateRequest, "kind"> {
  readonly kind: "invalidateUpTo";
  readonly version: number;
}

/**
 * Polls the change log of the keys whose first replica is this node, for the near cache. `term` and `next`
 * come from the previous answer, 0 at first. Needs the capability `follow`.
 */
export interface FollowRequest {
  readonly kind: "follow";
  readonly id: number;
  /** The ring as the client knows it. */
  readonly ringId: RingId | "";
  readonly term: number;
  readonly next: number;
}

/**
 * Long poll of a lock waiter: answered as soon as this node's entry for the key has the tag, or is absent.
 * Needs the capability `turns`.
 */
export interface AwaitRequest {
  readonly kind: "await";
  readonly id: number;
  readonly key: string;
  /** The hash of the tag, as in entry metadata. */
  readonly tag: number;
  /** It is answered after so long in any case. */
  readonly waitMs: number;
  readonly notAfter: number;
}

/** Waits in the queue for the lock under a key. Only to nodes that know `lock-queues`. */
export interface QueueRequest {
  readonly kind: "queue";
  readonly id: number;
  readonly key: string;
  /** Names the waiter among those of its client. */
  readonly tag: number;
  /** When the caller asked for the lock, in the cluster's wall time: its place in the queue. */
  readonly arrivedAt: number;
  /** It is answered after so long in any case. 0 leaves the queue. */
  readonly waitMs: number;
  readonly notAfter: number;
}

/**
 * Confirms that all replicas have this client's fast-path writes (`Replicate`) up to `upTo`, except those in
 * `lacking`, which the node must repair. Needs the capability `direct`.
 */
export interface ConfirmRequest {
  readonly kind: "confirm";
  readonly id: number;
  /** Sequence numbers of operations. */
  readonly upTo: number;
  readonly lacking: readonly number[];
  /** How many `lacking` writes the client has reported on this link before. */
  readonly namedBefore: number;
}

/** The client's near cache has served these keys: they are in use. Only to nodes that know `purges`. */
export interface UseRequest {
  readonly kind: "use";
  readonly id: number;
  /** As `purge/packed-keys.ts` packs them. */
  readonly keys: Uint8Array;
}

export type ClientRequest =
  | GetRequest
  | WriteRequest
  | ScanRequest
  | ClearRequest
  | CountRequest
  | CommandRequest
  | PlaceRequest
  | SnapshotRequest
  | ClaimRequest
  | ReleaseRequest
  | InvalidateRequest
  | FollowRequest
  | AwaitRequest
  | QueueRequest
  | InvalidateUpToRequest
  | Replicate
  | ConfirmRequest
  | UseRequest
  | Ping;
