// Messages between the Redis (RESP) servers of different nodes. They never reach the core state machine.

import type { Slot } from "../../base/ids.ts";
import type { PollReply } from "./subscriptions.ts";

/** The `host:port` of the sender's Redis server, "" for none. Sent once per connection. */
export interface RedisAddress {
  readonly kind: "redisAddress";
  readonly address: string;
}

/** Relays a Redis pub/sub message to the subscribers on the receiving node. Delivered at most once. */
export interface Publish {
  readonly kind: "publish";
  readonly channel: Uint8Array;
  readonly payload: Uint8Array;
}

/** Like {@link Publish}, for a shard channel (SPUBLISH). */
export interface ShardPublish extends Omit<Publish, "kind"> {
  readonly kind: "shardPublish";
}

/** Like {@link Listeners}, for shard channels. */
export interface ShardListeners extends Omit<Listeners, "kind"> {
  readonly kind: "shardListeners";
}

/** Asks for a node's pub/sub subscriptions, to answer a Redis PUBSUB command for the whole cluster. */
export interface Listeners {
  readonly kind: "listeners";
  readonly id: number;
  /**
   * What to report: the subscriber count of each channel in `names` ("names"), the subscribed channels that
   * match the pattern `names[0]` ("channels"), all subscribed patterns ("patterns"), or for each channel in
   * `names` the subscriptions that a message would reach, with patterns ("receivers", since protocol 2).
   */
  readonly of: "names" | "channels" | "patterns" | "receivers";
  /** At most 10,000 channel names, or one pattern, depending on `of`. */
  readonly names: readonly Uint8Array[];
}

/** A node's pub/sub subscriptions, in answer to {@link Listeners}. */
export interface Listening {
  readonly kind: "listening";
  readonly id: number;
  /** At most 10,000 channels or patterns, with their subscriber counts. */
  readonly items: readonly ListenedTo[];
  /** False if `items` was truncated. */
  readonly isWhole: boolean;
}

/** A pub/sub channel or pattern, and how many of a node's connections subscribe to it. */
export interface ListenedTo {
  readonly name: Uint8Array;
  readonly count: number;
}

/**
 * Subscribes to key changes in the given slots, for Redis client-side caching. `round` identifies the
 * subscription: the same value adds slots, a higher one replaces it, and 0 cancels it.
 */
export interface TrackSlots {
  readonly kind: "trackSlots";
  readonly id: number;
  /** The subscription's epoch. Increases with each new subscription, even across restarts of the sender. */
  readonly round: number;
  /** Whether to watch every slot and ignore `slots`. */
  readonly isAll: boolean;
  /** The slots to watch: at most 1,024, strictly ascending. */
  readonly slots: readonly Slot[];
}

/** Confirms a {@link TrackSlots}: from now on the sender reports every write to the watched slots. */
export interface TrackingSlots {
  readonly kind: "trackingSlots";
  readonly id: number;
  readonly round: number;
  /**
   * The sequence number of the last {@link TrackedChanges} message. Each subscription starts at a random
   * number.
   */
  readonly seq: number;
}

/** Reports the keys that changed in the receiver's watched slots since the previous such message. */
export interface TrackedChanges {
  readonly kind: "trackedChanges";
  readonly round: number;
  /** Increases by one per message, so a gap reveals a lost message. */
  readonly seq: number;
  /** Whether to invalidate all cached keys, because slots were cleared or too many keys changed. */
  readonly isCleared: boolean;
  /** At most 1,000 changed keys. */
  readonly items: readonly ChangedKey[];
}

/** A changed key and its new version. The version is 0 if the value expired or was evicted. */
export interface ChangedKey {
  readonly key: string;
  readonly version: number;
  /** With `opSeq`, identifies the client operation that wrote this version. */
  readonly opClient: number;
  readonly opSeq: number;
}

/** Messages between Redis servers. Sent only to nodes that support them (see `wire/handshake.ts`). */
export type RedisServerMessage =
  | RedisAddress
  | Publish
  | ShardPublish
  | Listeners
  | ShardListeners
  | Listening
  | TrackSlots
  | TrackingSlots
  | TrackedChanges
  | PollReply;
