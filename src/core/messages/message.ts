// The union of all protocol messages, between clients and nodes and among nodes, tagged by `kind`. Messages
// are plain data. The wire layer encodes them, and validates every field when decoding, so the core may rely
// on their types.

import type { PurgeMessage } from "./eviction-notices.ts";
import type { Forward, Forwarded } from "./forwarding.ts";
import type { GossipMessage } from "./members.ts";
import type {
  BuildInfo,
  Forget,
  ForgetSlots,
  MemoryInfo,
  PageQuery,
  PageReply,
  ReportMessage,
  SafetyQuery,
  SafetyReply,
  Secrets,
  Stopping,
} from "./node-info.ts";
import type { ReadLeaseMessage } from "./read-leases.ts";
import type { RedisServerMessage } from "./redis-server.ts";
import type { ReplicationMessage } from "./replicas.ts";
import type { ClientReply, Pong } from "./replies.ts";
import type { ClientRequest, Ping } from "./requests.ts";
import type { PollRequest, Relay } from "./subscriptions.ts";

/** A node's WebSocket endpoints. Gossip has its own, so that a bulk transfer cannot delay probes. */
export type Path = "client" | "peer" | "gossip";

export type PeerMessage =
  | ReplicationMessage
  | ReadLeaseMessage
  | Forward
  | Forwarded
  | PurgeMessage
  | SafetyQuery
  | SafetyReply
  | Stopping
  | Forget
  | ForgetSlots
  | PollRequest
  | Relay
  | RedisServerMessage
  | Secrets
  | BuildInfo
  | MemoryInfo
  | ReportMessage
  | Ping
  | Pong;

export type Message = ClientRequest | ClientReply | PeerMessage | GossipMessage | PageQuery | PageReply;
