// Messages that forward a client's request to another node and carry the reply back, over the `peer`
// connection. Each has an `id` that is unique among the sender's requests in flight.

import type { CountReply, Failure, GetReply, ScanReply, WriteReply } from "./replies.ts";
import type {
  CountDatabaseRequest,
  CountRequest,
  GetRequest,
  ScanOwnedRequest,
  ScanRequest,
  WriteRequest,
} from "./requests.ts";

/** A client's request, forwarded once to a node that can coordinate it. Answered with {@link Forwarded}. */
export interface Forward {
  readonly kind: "forward";
  readonly id: number;
  readonly request: ForwardedRequest;
}

/** A request that one replica answers from its own copy of some slots. */
export type SlotQuery = ScanRequest | ScanOwnedRequest | CountRequest | CountDatabaseRequest;

/** The requests that can be forwarded: single-key requests, and slot queries that need a replica. */
export type ForwardedRequest = GetRequest | WriteRequest | SlotQuery;

export interface Forwarded {
  readonly kind: "forwarded";
  readonly id: number;
  readonly reply: GetReply | WriteReply | ScanReply | CountReply | Failure;
}
