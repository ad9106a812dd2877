// Membership (SWIM) messages that nodes exchange over their `gossip` connections.

import type { MemberId, RingId } from "../../base/ids.ts";
import type { Transit } from "./transit.ts";

export type Liveness = "alive" | "suspect" | "dead";

/**
 * A member's state in the hash ring. `joining`: not in it yet. `warming` (copying its data), `active`,
 * `leaving`, `condemned`: in it. `left`, `evicted`: out for good. A `condemned` member is dead, and is
 * evicted once its replicas are rebuilt. If it turns out to be alive, it returns to its earlier state.
 */
export type RingState = "joining" | "warming" | "active" | "leaving" | "condemned" | "left" | "evicted";

/** A member's requested zone and weight. `seq` orders its requests since it started. */
export interface Place {
  readonly seq: number;
  readonly zone: string;
  readonly weight: number;
}

/** The gossiped state of one member. `membership/record-merge.ts` defines how two records merge. */
export interface MemberRecord {
  readonly id: MemberId;
  /** The member's advertised `host:port`. It does not affect slot placement. */
  readonly address: string;
  /** The zone that the ring is built with: the member's own, or its group's (`ring/zone-groups.ts`). */
  readonly zone: string;
  /** The member's relative share of the slots: an integer from 1 to 64. */
  readonly weight: number;
  /** The member's part in a ring change that takes steps. */
  readonly transit?: Transit | undefined;
  /** The sequence number of the last change to the member's zone, weight or transit; 0 for none. */
  readonly placeSeq: number;
  /** The zone and weight that the member last requested or, with `seq` 1, had before it was first moved. */
  readonly wanted: Place | undefined;
  /** The boot number: the start time in Unix ms, and greater than at any earlier start of the node. */
  readonly generation: number;
  /** SWIM incarnation number. Only the member itself raises it, to refute a suspicion. */
  readonly incarnation: number;
  readonly liveness: Liveness;
  /**
   * Sequence number that orders the member's own changes to `ringState` and the ring IDs. Other nodes admit
   * or remove the member without raising it: in a merge, a later phase (joining, in the ring, out) always
   * wins.
   */
  readonly ringSeq: number;
  readonly ringState: RingState;
  /** The last ring for which this member has copied all its slots and is in sync; "" for none. */
  readonly settledRingId: RingId | "";
  /** The planned ring for which this member has pre-copied its new slots; "" for none. */
  readonly preparedRingId: RingId | "";
}

/** A gossiped member record. If it reports a member as suspect or dead, it also names the reporter. */
export interface Update {
  readonly record: MemberRecord;
  /** The member that raised the suspicion; "" unless the record says `suspect` or `dead`. */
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

/** SWIM ping-req: asks to probe `target`. Answered with an ack, or a nack at 80 % of the timeout. */
export interface ProbeRequest extends Omit<Probe, "kind"> {
  readonly kind: "probeRequest";
}

export interface ProbeNack {
  readonly kind: "nack";
  readonly seq: number;
}

/** Membership updates sent on their own, instead of piggybacked on a probe. */
export interface Gossip {
  readonly kind: "gossip";
  readonly updates: readonly Update[];
}

/** Full sync (push/pull): the sender's whole member table. `wantsReply` asks for the receiver's table. */
export interface Sync {
  readonly kind: "sync";
  readonly wantsReply: boolean;
  readonly records: readonly MemberRecord[];
}

/** Says that a member has permanently left the ring, for all its boot numbers up to `generation`. */
export interface DepartedBoot extends Pick<MemberRecord, "id" | "address" | "generation"> {
  /** Milliseconds since the member left or was evicted. */
  readonly outForMs: number;
}

/** Tells a starting node which members left or were evicted long ago. */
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

/** The zone and weight that the member's operator chose, whatever the ring has. */
export function configuredPlace({ wanted, zone, weight }: MemberRecord): Place {
  return wanted ?? { seq: 1, zone, weight };
}

/** The `seq` of the member's next request. It outranks the `wanted` that a concurrent ring change writes. */
export function nextPlaceSeq(record: MemberRecord): number {
  return Math.max(record.placeSeq, configuredPlace(record).seq) + 1;
}

/**
 * The record with the given zone and weight applied. The configured zone stays in `wanted`, which older
 * releases gossip unchanged as a request that has been served.
 */
export function placed(record: MemberRecord, { zone, weight, seq }: Place, transit?: Transit): MemberRecord {
  return { ...record, zone, weight, transit, placeSeq: seq, wanted: configuredPlace(record) };
}

/** Whether a member in this state owns slots. */
export function isInRing(state: RingState): boolean {
  return state === "warming" || state === "active" || state === "leaving" || state === "condemned";
}

/** Whether the member takes part in a ring change whose steps have begun. */
export function isInTransit({ ringState, transit }: Pick<MemberRecord, "ringState" | "transit">): boolean {
  return transit !== undefined && isInRing(ringState);
}

/** The member records that a message carries. */
export function recordsOf(message: GossipMessage): readonly MemberRecord[] {
  if (message.kind === "sync") return message.records;
  return "updates" in message ? message.updates.map(({ record }) => record) : [];
}

/** Typed as a record so that the compiler reports a missing gossip message kind. */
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

/** Whether a message belongs to the membership protocol. It may arrive on a data or gossip connection. */
export function isGossip(message: { readonly kind: string }): message is GossipMessage {
  return GOSSIP_KINDS.has(message.kind);
}
