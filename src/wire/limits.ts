// Resource limits for connections and frames. Two principles apply: an unauthenticated connection gets almost
// no resources, and a frame may be only as large as the largest legitimate message. The limits on the
// lists in a message are in `core/messages/limits.ts`.

import { collectionBytesBound } from "../core/collections/collection-format.ts";
import type { Path } from "../core/messages/message.ts";

/** Longest key in UTF-8 bytes. A longer one makes the frame invalid; clients check before they send. */
export const KEY_BYTES_MAX = 1_024;

/**
 * Nesting depth of arrays in a frame. The deepest legitimate message has 6; the rest is room for later
 * versions. A deeper frame is invalid.
 */
export const FRAME_DEPTH_MAX = 16;

/**
 * Maximum msgpack values in one frame. Decoding a value costs up to 100 bytes and 50 ns, so a full frame
 * costs 6 MB and a few milliseconds. Senders split larger batches; a frame with more values is invalid.
 */
export const FRAME_ITEMS_MAX = 65_536;

/**
 * Maximum frame size before authentication. The longest handshake message has about 1 KiB; a frame over the
 * limit closes the connection.
 */
export const HANDSHAKE_BYTES_MAX = 4 * 1024;

/** Maximum keys in one commit. */
export const TRANSACTION_KEYS_MAX = 100;

/** Default limit on the size of a value. */
export const VALUE_BYTES_MAX_DEFAULT = 8 * 1024 * 1024;

/** Bounds of one WebSocket link, see {@link resolveLinkLimits}. */
export interface LinkLimits {
  /**
   * Maximum frame size in bytes, for each connection type. Receiving a larger frame closes the connection
   * (WebSocket code 1009). A sender drops any single message that would exceed the limit.
   */
  readonly frameBytesMax: Readonly<Record<Path, number>>;
  readonly valueBytesMax: number;
  /** The largest frame that the previous release accepts. */
  readonly previousFrameBytesMax: number;
  /**
   * Maximum unsent bytes per connection, by connection type. A peer that exceeds it is disconnected. While
   * a collection that is larger than any other value is unsent, there is further room for two of its size.
   */
  readonly outputBytesMax: Readonly<Record<Path, number>>;
  /**
   * Backpressure: maximum bytes of unsent replies, summed over all clients of a node. While the sum is over
   * this limit, the node holds back large replies, and all replies to clients that already have unsent ones.
   * The node then also disconnects clients that have not read a whole reply for two seconds.
   */
  readonly unreadBytesMax: number;
  /** How long a client may leave replies unread while its requests are paused, before it is disconnected. */
  readonly readerStallMs: number;
  /**
   * Maximum bytes of partially received frames, summed over all clients of a node. While it is exceeded, the
   * node disconnects the client with the oldest partial frame, if that frame is at least a second old.
   */
  readonly unfinishedBytesMax: number;
  /** Time limit for the handshake of a new connection. A slower connection is closed. */
  readonly handshakeMs: number;
  /** Maximum concurrent handshakes on one node. Further connections are refused with HTTP 503. */
  readonly handshakesMax: number;
  /** Maximum connections of one node, of all types together. Further ones are refused with HTTP 503. */
  readonly connectionsMax: number;
}

/** The connection limits for a cluster whose largest value has `valueBytesMax` bytes. */
export function resolveLinkLimits(valueBytesMax: number = VALUE_BYTES_MAX_DEFAULT): LinkLimits {
  // Twice the largest value, so that a frame holds that value, its key and a batch of smaller messages.
  const data = Math.max(16 * 1024 * 1024, 2 * valueBytesMax);
  // A write intent holds a collection twice.
  const collection = collectionBytesBound(valueBytesMax) + 1024 * 1024;
  return Object.freeze({
    frameBytesMax: Object.freeze({
      client: Math.max(data, collection),
      peer: 2 * collection,
      gossip: 1024 * 1024,
    }),
    valueBytesMax,
    previousFrameBytesMax: data,
    outputBytesMax: Object.freeze({
      client: 8 * 1024 * 1024 + valueBytesMax,
      peer: Math.max(64 * 1024 * 1024, 4 * valueBytesMax),
      gossip: 4 * 1024 * 1024,
    }),
    unreadBytesMax: Math.max(32 * 1024 * 1024, 4 * valueBytesMax),
    readerStallMs: 10_000,
    unfinishedBytesMax: Math.max(collection, 6 * valueBytesMax),
    handshakeMs: 2_000,
    handshakesMax: 1_024,
    connectionsMax: 16_384,
  });
}
