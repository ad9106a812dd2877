// What Redis doors, and the stores behind them, say to each other: for the shell, not for the core.

import type { Slot } from "../../base/ids.ts";

/**
 * What the sender tells of its Redis door: `host:port` that Redis clients reach it at, "" for none. Said once
 * per connection.
 */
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

/** Asks a door who listens at its node: Redis clients ask one node, and mean the cluster. */
export interface Listeners {
  readonly kind: "listeners";
  readonly id: number;
  /**
   * How many listen to each of `names`; to which channels somebody listens that match the pattern `names[0]`;
   * or by which patterns.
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
 * "From now on, tell me of every change in these slots." Added to what was asked before in the same `round`;
 * a later round starts anew, and 0 ends it. Without slots it only asks whether all is as it was. For doors
 * whose clients cache what they read.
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

/** Answer to {@link Watch}: whatever is stored here from now on is told. */
export interface Watching {
  readonly kind: "watching";
  readonly id: number;
  readonly round: number;
  /**
   * Of the last {@link Changed} to this member; it began at a random number when the round did, so that
   * whoever forgot is found out.
   */
  readonly seq: number;
}

/** What has changed in the slots that the receiver watches, since the message before. */
export interface Changed {
  readonly kind: "changed";
  readonly round: number;
  /** One more than in the message before: a gap means that one was lost. */
  readonly seq: number;
  /**
   * Whole slots were cleared, or more changed than can be told: nothing that was read before is vouched for.
   */
  readonly isCleared: boolean;
  /** At most 1,000. */
  readonly items: readonly ChangedKey[];
}

/** A key, and the version that is held under it now; 0 when the value went by time or for space. */
export interface ChangedKey {
  readonly key: string;
  readonly version: number;
  /** The operation that wrote it, as in {@link Entry}. */
  readonly opClient: number;
  readonly opSeq: number;
}

/**
 * What doors, and the stores behind them, say to each other: for the shell, not for the core. Only to nodes
 * that know it (see `wire/handshake.ts`).
 */
export type RedisServerMessage = DoorAddress | Publish | Listeners | Listening | Watch | Watching | Changed;
