// Messages for key events and pub/sub. All need the capability `events`.
//
// A *feed* is a queue on one node that collects the items of one topic for one reader. The reader is a client
// or another node's Redis server, and fetches the items by long polling (`feeds/feed-table.ts`).

import type { MemberId, RingId } from "../../base/ids.ts";
import type { ValueFormat } from "./values.ts";

/** What a feed collects. */
export interface Topic {
  /**
   * The changes of one key, of the SDK's keys with a prefix, or of the keys of all Redis databases
   * (`keyspace`); or the messages of a channel.
   */
  readonly type: "key" | "prefix" | "keyspace" | "channel";
  /** The key, prefix or channel; "" for `keyspace`. */
  readonly name: string;
}

/** A topic, and the view of the cluster that decides which node reports the changes of a key. */
export interface FeedPlan extends Topic {
  readonly ringId: RingId;
  /** The members that the reader does not poll. The first replica that is not listed reports a key. */
  readonly skipped: readonly MemberId[];
}

/** A change of a key, a message of a channel, or a `gap`: notice that items may have been lost. */
export interface FeedItem {
  readonly type: "set" | "delete" | "expire" | "evict" | "message" | "gap";
  /** The changed key in its stored form; "" for other items. */
  readonly key: string;
  /** The version of the entry that was stored or removed; 0 for other items. */
  readonly version: number;
  /**
   * With `payload`, the content of a message. For a key change, the value without its data: a collection
   * without members, and metadata with a long key. Empty if neither applies or the node lacks the value.
   */
  readonly format: ValueFormat;
  readonly payload: Uint8Array;
}

export const GAP: FeedItem = Object.freeze({
  type: "gap",
  key: "",
  version: 0,
  format: 0,
  payload: new Uint8Array(0),
});

/** Opens, reads or closes a feed. Only `read` may wait. */
export interface PollRequest {
  readonly kind: "poll";
  readonly id: number;
  readonly action: "open" | "read" | "close";
  /** The reader's number for the feed. A reader never uses a number twice. */
  readonly feed: number;
  /** For `open`: what to collect. */
  readonly plan: FeedPlan | undefined;
  /** For `read`: how many earlier reads were answered. A mismatch reveals a lost reply. */
  readonly seq: number;
  /** For `read`: how long the node may wait for an item. */
  readonly waitMs: number;
}

export interface PollReply {
  readonly kind: "polled";
  readonly id: number;
  /**
   * - `lost`: the feed does not exist, or its plan is for another ring. The reader must open a new one.
   * - `unsupported`: a ring member runs an older version.
   * - `full`: the reader has too many feeds on this node.
   */
  readonly status: "ok" | "lost" | "unsupported" | "full";
  readonly items: readonly FeedItem[];
}

/** A pub/sub message from an SDK client. */
export interface ChannelMessage {
  readonly channel: string;
  readonly format: ValueFormat;
  readonly payload: Uint8Array;
}

/** Carries a client's message from the node that received it to another node. */
export interface Relay extends ChannelMessage {
  readonly kind: "relay";
  /** With `opSeq`, identifies the client's call, so that nodes deliver a retried message once. */
  readonly opClient: number;
  readonly opSeq: number;
}

/** Publishes a message on a channel. The reply is `cleared`. */
export interface PostRequest extends Omit<Relay, "kind"> {
  readonly kind: "post";
  readonly id: number;
}
