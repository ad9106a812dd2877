// Messages between the Redis (RESP) servers of different nodes. The shell handles them, not the core.

import type { Slot } from "../../base/ids.ts";

/** The `host:port` of the sender's Redis server, "" for none. Sent once per connection. */
export interface DoorAddress {
  readonly kind: "doorAddress";
  readonly address: string;
}

/**
 * A message that a Redis client published at the sender, for the subscribers at the receiver. Not repeated
 * when it is lost.
 */
export interface Publish {
  readonly kind: "publish";
  readonly channel: Uint8Array;
  readonly payload: Uint8Array;
}

/** Asks for a node's pub/sub subscriptions: Redis clients ask one node about the whole cluster. */
export interface Listeners {
  readonly kind: "listeners";
  readonly id: number;
  /**
   * `names`: subscriber counts of `names`. `channels`: subscribed channels that match the pattern `names[0]`.
   * `patterns`: subscribed patterns.
   */
  readonly of: "names" | "channels" | "patterns";
  /** At most 10,000. */
  readonly names: readonly Uint8Array[];
}

/** Answer to {@link Listeners}. */
export interface Listening {
  readonly kind: "listening";
  readonly id: number;
  /** At most 10,000. */
  readonly items: readonly ListenedTo[];
  /** False when there are more of them. */
  readonly isWhole: boolean;
}

/** A channel or a pattern, and how many connections of a node listen to it. */
export interface ListenedTo {
  readonly name: Uint8Array;
  readonly count: number;
}

/**
 * Subscribes to all changes in these slots, for Redis client-side caching. It adds to earlier requests of the
 * same `round`; a later round starts afresh, and 0 unsubscribes. Without slots it only checks the
 * subscription.
 */
export interface Watch {
  readonly kind: "watch";
  readonly id: number;
  /** Greater with each start, also across restarts of the sender. */
  readonly round: number;
  /** Every slot, whatever `slots` says. */
  readonly isAll: boolean;
  /** At most 1,024, strictly ascending. */
  readonly slots: readonly Slot[];
}

/** Answer to {@link Watch}: every later write on this node is reported. */
export interface Watching {
  readonly kind: "watching";
  readonly id: number;
  readonly round: number;
  /**
   * The `seq` of the last {@link Changed} to this member. Each round starts at a random number, so that a
   * lost subscription is detected.
   */
  readonly seq: number;
}

/** What has changed in the slots that the receiver watches, since the message before. */
export interface Changed {
  readonly kind: "changed";
  readonly round: number;
  /** One more than in the message before: a gap means that one was lost. */
  readonly seq: number;
  /** Whole slots were cleared, or too many keys changed to list: all earlier reads are invalid. */
  readonly isCleared: boolean;
  /** At most 1,000. */
  readonly items: readonly ChangedKey[];
}

/** A key and its current version; 0 when the value expired or was evicted. */
export interface ChangedKey {
  readonly key: string;
  readonly version: number;
  /** The operation that wrote it, as in {@link Entry}. */
  readonly opClient: number;
  readonly opSeq: number;
}

/** Messages between Redis servers. Sent only to nodes that support them (see `wire/handshake.ts`). */
export type RedisServerMessage = DoorAddress | Publish | Listeners | Listening | Watch | Watching | Changed;
