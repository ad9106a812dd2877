// The contract between the pure core and its driver.
//
// A machine consumes one input at a time and returns what is to be done, in order. It never waits, never
// reads a clock and never draws from global randomness: `now` comes with every step and its generators come
// with the constructor. The real driver (server/driver.ts) and the simulator (test/sim) are two small
// programs over the same machines.
//
// Rules for a driver:
// 1. `now.monoMs` never decreases from step to step. `now.wallMs` may jump.
// 2. Effects of one step are carried out in order, and before the next step.
// 3. A `tick` is due at `deadline()`. An early tick is harmless; a late one only delays.
// 4. After the event loop stalled, input that is already waiting goes in first, then one `stall` input that
//    says how long, and only then overdue ticks: otherwise every pause of ours accuses healthy peers. (Where
//    the driver learns of the stall before it can see waiting input, the `stall` input comes first of all;
//    that is as good.)
// 5. Sends may be lost, late, repeated or out of order. The driver says `link` when it knows that a
//    connection came or went.

import type { MemberId } from "../base/ids.ts";
import type { NodeEvent } from "./events.ts";
import type { GossipMessage } from "./messages/members.ts";
import type { PeerMessage } from "./messages/message.ts";
import type { ClientReply, Topology, TopologyNews } from "./messages/replies.ts";
import type { ClientRequest } from "./messages/requests.ts";

/** Both clocks, read once per step. */
export interface Now {
  /** Milliseconds of a clock that only goes forward; may have fractions. */
  readonly monoMs: number;
  /** Milliseconds since 1970 of this process's wall clock; it may be wrong. */
  readonly wallMs: number;
}

/** What can happen to a node. */
export type Input =
  | { readonly kind: "tick" }
  | { readonly kind: "stall"; readonly ms: number }
  | { readonly kind: "peer"; readonly from: MemberId; readonly message: PeerMessage }
  | {
      readonly kind: "gossip";
      readonly from: MemberId;
      readonly fromAddress: string;
      readonly message: GossipMessage;
    }
  /** `to`: the member to forward the request to, when the client picks one; only for forwardable kinds. */
  | {
      readonly kind: "client";
      readonly client: ClientHandle;
      readonly request: ClientRequest;
      readonly to?: MemberId;
      /** Milliseconds that it waited before this step, as far as the driver can see. @default 0 */
      readonly waitedMs?: number;
    }
  /** What one frame held, in order: one step does for all of it. */
  | { readonly kind: "peerBatch"; readonly from: MemberId; readonly messages: readonly PeerMessage[] }
  | {
      readonly kind: "clientBatch";
      readonly client: ClientHandle;
      readonly requests: readonly ClientRequest[];
      /** As above. */
      readonly waitedMs?: number;
    }
  | { readonly kind: "clientOpened"; readonly client: ClientHandle }
  | { readonly kind: "clientClosed"; readonly client: ClientHandle }
  /**
   * A peer or gossip connection to a member opened, possibly beside others, or the last one closed.
   * `address`: the remote address of an open link, for a member that is not in the table yet.
   */
  | {
      readonly kind: "link";
      readonly member: MemberId;
      readonly path: "peer" | "gossip";
      readonly isUp: boolean;
      readonly address?: string;
      /** The capabilities that both sides of an open link share. @default all of this build */
      readonly capabilities?: readonly string[] | "all";
    }
  /** The result of a `look` (a discovery round): exactly one, within seconds, with one item per address. */
  | { readonly kind: "looked"; readonly sights: readonly Sight[] }
  /** Another node called this one, which knows no cluster yet. */
  | { readonly kind: "called"; readonly by: Introduction }
  /**
   * The cluster ID of the member whose table is the first to arrive; ignored when this node knows a cluster.
   */
  | { readonly kind: "genesis"; readonly genesisId: string }
  | { readonly kind: "leave" }
  /**
   * The process is exiting with all requests answered. This is the last input; its sends must still go out.
   */
  | { readonly kind: "farewell" }
  /** Asks the members whether they are in sync: `NodeCore.safety` tells the outcome. */
  | { readonly kind: "checkSafety" };

/** A node's identity from the handshake, in either direction. */
export interface Introduction {
  readonly id: MemberId;
  readonly generation: number;
  /** `host:port` that it wants to be reached at. */
  readonly address: string;
  /** "" when it knows no cluster. */
  readonly genesisId: string;
  /** Whether it founds a cluster where there is none (membership/formation.ts). Earlier builds do not. */
  readonly founds: boolean;
  /** Whether it loaded a snapshot, which gives it priority as founder. @default false */
  readonly isWarm?: boolean;
}

/** What a discovery round found at one address. */
export interface Sight {
  /** As the effect has it: `host:port`. A name may stand for several nodes. */
  readonly at: string;
  /** The nodes that answered, except this one. */
  readonly met: readonly Introduction[];
  /** Whether the address also resolves to this node. @default false */
  readonly hasSelf?: boolean;
  /** Whether all nodes behind the address answered. */
  readonly isWhole: boolean;
}

/** Names one client connection of this node, unique as long as the process lives. */
export type ClientHandle = number;

/** What a node wants done. */
export type Effect =
  /** To a member at its address. Dropped, not queued for ever, when it cannot be sent. */
  | {
      readonly kind: "send";
      readonly to: MemberId;
      readonly address: string;
      readonly path: "peer";
      readonly message: PeerMessage;
    }
  | {
      readonly kind: "send";
      readonly to: MemberId;
      readonly address: string;
      readonly path: "gossip";
      readonly message: GossipMessage;
    }
  /**
   * A discovery round: dial these addresses, and open links to members of this node's cluster. The `looked`
   * input reports the result.
   */
  | { readonly kind: "look"; readonly at: readonly string[] }
  /** `isPart`: the client has asked others as well, and this answer is not to be counted as one more. */
  | {
      readonly kind: "reply";
      readonly client: ClientHandle;
      readonly message: ClientReply;
      readonly isPart?: boolean;
    }
  /** To every connected client: `news`, or the whole `topology` if the client does not support updates. */
  | { readonly kind: "publish"; readonly topology: Topology; readonly news: Topology | TopologyNews }
  /** The connection to this member is silent: close it at once and dial again. */
  | { readonly kind: "redial"; readonly member: MemberId; readonly path: "peer" | "gossip" }
  /** This node has abandoned its cluster: close all links to nodes, and drop the messages queued for them. */
  | { readonly kind: "unlink" }
  | { readonly kind: "event"; readonly event: NodeEvent }
  /** This node has left the ring and handed everything over: the process may end. */
  | { readonly kind: "released" };

/** A deterministic state machine. See the rules at the top. */
export interface Machine<I, E> {
  /** Consumes one input; returns the effects in order. Never throws for bad input, only for bugs. */
  step(input: I, now: Now): readonly E[];
  /** Monotonic time of the next tick; `Infinity` for none. */
  deadline(): number;
}
