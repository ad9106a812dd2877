// The union of all protocol messages, between clients and nodes and among nodes, tagged by `kind`. Messages
// are plain data. The wire layer encodes them, and validates every field when decoding, so the core may rely
// on their types.

import type { Forward, Forwarded } from "./forwards.ts";
import type { GossipMessage } from "./members.ts";
import type { About, ReportMessage, SafetyQuery, SafetyReply, Secrets } from "./nodes.ts";
import type { PurgeMessage } from "./purges.ts";
import type { RedisServerMessage } from "./redis-server.ts";
import type {
  CatchUp,
  CatchUpReply,
  ClearReplica,
  ClearReplicaReply,
  Decide,
  Invalidate,
  Invalidated,
  PromiseReply,
  PromiseRequest,
  Pull,
  PullLoaded,
  PullNewer,
  PullReply,
  ReadReplica,
  ReadReplicaReply,
  Replicate,
  ReplicateReply,
  Settle,
} from "./replicas.ts";
import type { ClientReply, Pong } from "./replies.ts";
import type { ClientRequest, Ping } from "./requests.ts";

/** A node's WebSocket endpoints. Gossip has its own, so that a bulk transfer cannot delay probes. */
export type Path = "client" | "peer" | "gossip";

export type PeerMessage =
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
  | Forward
  | Forwarded
  | Pull
  | PullLoaded
  | PullNewer
  | PullReply
  | CatchUp
  | CatchUpReply
  | Invalidate
  | Invalidated
  | PurgeMessage
  | SafetyQuery
  | SafetyReply
  | RedisServerMessage
  | Secrets
  | About
  | ReportMessage
  | Ping
  | Pong;

export type Message = ClientRequest | ClientReply | PeerMessage | GossipMessage;
