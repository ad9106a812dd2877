// What clients ask of a node. `id` is unique per connection among those in flight (uint32). `notAfter` is an
// instant of the receiver's monotonic clock past which it must not start the work; 0 for none.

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
  /**
   * A replica that gets this hands it on to nobody: the one that would decide otherwise is slow, as the
   * caller has found.
   */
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
   * Nobody else is asked: only slots are answered for of which this node's copy is known to have what was
   * acknowledged.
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
 * Asks the node for another place in the ring; what is `undefined` stays as it is. Answered when it is noted,
 * long before it has the place.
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
 * Asks for a value that the client can load: the fresh value, or the right to load it. One client at a time
 * has the right; it is over when its connection ends, or is silent for a second. Only to nodes that can
 * `loads`.
 */
export interface ClaimRequest {
  readonly kind: "claim";
  readonly id: number;
  readonly key: string;
  /**
   * With a `waitMs` of 0: the value is fresh and about to end, and the client asks to load it anew. With
   * more: the client has waited long enough for another one's load, and asks to load it as well.
   */
  readonly isEarly: boolean;
  /** For how long the client waits for the value where another one loads it and nothing stale is there. */
  readonly waitMs: number;
  readonly notAfter: number;
}

/** The client will not load it after all. */
export interface ReleaseRequest {
  readonly kind: "release";
  readonly id: number;
  readonly key: string;
  readonly version: number;
  /**
   * For so long nobody else is to load it, as long as something stale can be served. It also tells how the
   * load ended. 0: it tried to store. {@link ABANDONED_REST_MS}: its callers left, and it may still store.
   * More: it failed or had nothing to store.
   */
  readonly restMs: number;
}

/** See {@link ReleaseRequest.restMs}. */
export const ABANDONED_REST_MS = 1;

/**
 * Ends every entry that was written before the request came and has one of the tags, or a key that begins
 * with one of the prefixes.
 */
export interface InvalidateRequest {
  readonly kind: "invalidateAll";
  readonly id: number;
  /** Hashes of the tags, as in the terms of values. */
  readonly tags: readonly number[];
  readonly prefixes: readonly string[];
  readonly notAfter: number;
}

/**
 * An invalidation in two steps, each of which may be repeated or arrive late without harm. With `version` 0
 * it changes nothing, and is answered with a version above every acknowledged write. With that version it
 * ends the entries up to it. The answer is `written`. Only to nodes that know `invalidate-up-to`.
 */
export interface InvalidateUpToRequest extends Omit<InvalidateRequest, "kind"> {
  readonly kind: "invalidateUpTo";
  readonly version: number;
}

/**
 * Asks what has changed under the keys of which the node is the first replica. `term` and `next` are those of
 * the answer before, 0 at first. Only to nodes that can `follow`.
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
 * Asks to be told as soon as the entry under the key has the tag, as this node holds it, or there is none.
 * Only to nodes that know `turns`.
 */
export interface AwaitRequest {
  readonly kind: "await";
  readonly id: number;
  readonly key: string;
  /** The hash of the tag, as in the terms of values. */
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
 * All replicas have what this client sent them itself (`Replicate`), up to a number, but for what is named:
 * the node is to see to that. Only to nodes that take such writes (`direct`).
 */
export interface ConfirmRequest {
  readonly kind: "confirm";
  readonly id: number;
  /** Sequence numbers of operations. */
  readonly upTo: number;
  readonly lacking: readonly number[];
  /** How many the client has named on this link before. */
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
