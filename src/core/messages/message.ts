// Every message of the system, tagged by `kind`: what clients and nodes, and nodes among themselves, say to
// each other. Messages are plain data. The wire layer turns them into bytes and back, and checks every
// field's type and range on the way in, so that the core may rely on their types.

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

/**
 * Which of a node's WebSocket endpoints carries a message: callers and nodes; data between nodes; membership,
 * apart from data so that a bulk transfer cannot look like a death.
 */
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
