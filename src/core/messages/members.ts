// Membership (SWIM) messages between nodes, on the path `gossip`.

import type { MemberId, RingId } from "../../base/ids.ts";

export type Liveness = "alive" | "suspect" | "dead";

/**
 * `joining`: not in the ring yet. `warming`, `active`, `leaving`, `condemned`: in the ring. `left`,
 * `evicted`: out of it for good. Others mark a dead member `condemned` to evict it once its replicas are
 * rebuilt; if it is alive, it refutes and returns to its earlier state.
 */
export type RingState = "joining" | "warming" | "active" | "leaving" | "condemned" | "left" | "evicted";

/** A member's requested zone and weight. `seq` counts its requests within one generation, from 1. */
export interface Place {
  readonly seq: number;
  readonly zone: string;
  readonly weight: number;
}

/** What is known of one member. Records form a join-semilattice; `membership/record.ts` has the order. */
export interface MemberRecord {
  readonly id: MemberId;
  /** `host:port` others reach it at. Not part of the ring. */
  readonly address: string;
  /** The zone in the ring. For a running member it changes through a ring change, with pre-copy. */
  readonly zone: string;
  /** Integer from 1 to 64: share of the ring against the others. */
  readonly weight: number;
  /** The `seq` of the request that zone and weight come from; 0 for those at startup. */
  readonly placeSeq: number;
  /** The member's last requested place; `undefined` for none. Only the member itself writes it. */
  readonly wanted: Place | undefined;
  /**
   * Boot number: greater at every start of the node. Milliseconds since 1970, at least one more than before.
   */
  readonly generation: number;
  /** Raised by the member itself only, to refute what others say of it. */
  readonly incarnation: number;
  readonly liveness: Liveness;
  /**
   * Raised by the member itself with every change of the fields below. Others write at the same number: the
   * entry into the ring, the end of leaving, `condemned`, `evicted`.
   */
  readonly ringSeq: number;
  readonly ringState: RingState;
  /** The last ring for which all slots of this member are filled and in sync; "" for none. */
  readonly settledRingId: RingId | "";
  /** The planned ring for which this member has pre-copied its new slots; "" for none. */
  readonly preparedRingId: RingId | "";
}

/**
 * A record on its way, with the member that first accused it (for suspicions: Lifeguard counts distinct
 * accusers).
 */
export interface Update {
  readonly record: MemberRecord;
  /** "" unless the record says `suspect` or `dead`. */
  readonly accuser: MemberId | "";
}

/** SWIM probe. Only the member named in `target` may answer it. */
export interface Probe {
  readonly kind: "probe";
  readonly seq: number;
  readonly target: MemberId;
  readonly updates: readonly Update[];
}

export interface ProbeAck {
  readonly kind: "ack";
  readonly seq: number;
  readonly updates: readonly Update[];
}

/** "Please probe `target` for me": answered with an ack, or a nack at 80 % of the timeout (Lifeguard). */
export interface ProbeRequest {
  readonly kind: "probeRequest";
  readonly seq: number;
  readonly target: MemberId;
  readonly updates: readonly Update[];
}

export interface ProbeNack {
  readonly kind: "nack";
  readonly seq: number;
}

/** Broadcasts between probes. */
export interface Gossip {
  readonly kind: "gossip";
  readonly updates: readonly Update[];
}

/** Full sync (push/pull): the sender's whole table; `wantsReply` asks for the other's. */
export interface Sync {
  readonly kind: "sync";
  readonly wantsReply: boolean;
  readonly records: readonly MemberRecord[];
}

/** A member's generation that is out of the ring for good, as are all earlier ones. */
export interface DepartedBoot {
  readonly id: MemberId;
  readonly address: string;
  readonly generation: number;
  /** Milliseconds since then. */
  readonly outForMs: number;
}

/**
 * The members that left or were evicted long ago, for a node that has just started. Capability `departed`.
 */
export interface Departed {
  readonly kind: "departed";
  readonly boots: readonly DepartedBoot[];
}

export type GossipMessage = Probe | ProbeAck | ProbeRequest | ProbeNack | Gossip | Sync | Departed;

/** The member's pending request for a zone and weight; `undefined` for none. */
export function wantedPlace({ placeSeq, wanted, zone, weight }: MemberRecord): Place | undefined {
  if (wanted === undefined || wanted.seq <= placeSeq) return undefined;
  return wanted.zone === zone && wanted.weight === weight ? undefined : wanted;
}

/** The record with the given zone and weight applied. */
export function placed(record: MemberRecord, { zone, weight, seq }: Place): MemberRecord {
  return { ...record, zone, weight, placeSeq: seq };
}

/** Whether a member in this state owns slots. */
export function isInRing(state: RingState): boolean {
  return state === "warming" || state === "active" || state === "leaving" || state === "condemned";
}

/** A kind that is left out here does not compile. */
const IS_GOSSIP: Readonly<Record<GossipMessage["kind"], true>> = {
  probe: true,
  ack: true,
  probeRequest: true,
  nack: true,
  gossip: true,
  sync: true,
  departed: true,
};
const GOSSIP_KINDS: ReadonlySet<string> = new Set(Object.keys(IS_GOSSIP));

/** Whether a message is for the membership. It may come on either path between nodes. */
export function isGossip(message: { readonly kind: string }): message is GossipMessage {
  return GOSSIP_KINDS.has(message.kind);
}
