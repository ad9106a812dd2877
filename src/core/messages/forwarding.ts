// Request forwarding between nodes, on the path `peer`: a client's request and its reply, each in an
// envelope. `id` is unique per sender among those in flight.

import type { CountReply, Failure, GetReply, ScanReply, WriteReply } from "./replies.ts";
import type { CountRequest, GetRequest, ScanRequest, WriteRequest } from "./requests.ts";

/** A client's request, forwarded once to a node that can coordinate it. Answered with {@link Forwarded}. */
export interface Forward {
  readonly kind: "forward";
  readonly id: number;
  readonly request: ForwardedRequest;
}

/** The requests that can be forwarded: single-key requests, and slot queries that need a replica. */
export type ForwardedRequest = GetRequest | WriteRequest | ScanRequest | CountRequest;

export interface Forwarded {
  readonly kind: "forwarded";
  readonly id: number;
  readonly reply: GetReply | WriteReply | ScanReply | CountReply | Failure;
}
