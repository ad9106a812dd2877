// The merge order of member records: a join-semilattice (a state-based CRDT), so that views converge whatever
// the route, order or repetition of updates.
//
// `generation` (the boot number) is compared first: a newer generation's record replaces the older one whole.
// Within one generation the other parts are joined separately, each by its own total order:
//   address    never differs between correct members; the greater wins so that even a mistake converges
//   place      (placeSeq, zone, weight, transit): the member's place in the ring; a ring change sets it
//   wish       (seq, zone, weight): the zone and weight that the member is configured with
//   liveness   (incarnation, alive < suspect < dead): any member accuses; only the member itself raises its
//              incarnation
//   ring       (phase, ringSeq, ringState, ring IDs): written by the member, but others may admit, condemn
//              or remove it. The phases (before, in, out of the ring) only go forward
// A merge takes the maximum of each part, so it is commutative, associative, idempotent and monotonic.
// Source: SWIM section 4.2; the generation is Cassandra's.

import { compareIds } from "../../base/ids.ts";
import {
  isInRing,
  type Liveness,
  type MemberRecord,
  type Place,
  type RingState,
} from "../messages/members.ts";
import { compareTransit } from "../messages/transit.ts";
import type { FormerMember } from "../shared/warm-start.ts";

/**
 * A member's generation (boot number) is its start time. A record whose generation is more than 24 hours in
 * the future is refused, because records from later restarts could not replace it.
 */
export const GENERATION_AHEAD_MS_MAX = 86_400_000;

/** The highest incarnation or sequence number that is accepted. A correct member never counts this far. */
export const SEQUENCE_MAX = 2 ** 31;

const LIVENESS_RANK: Readonly<Record<Liveness, number>> = { alive: 0, suspect: 1, dead: 2 };
const RING_RANK: Readonly<Record<RingState, number>> = {
  joining: 0,
  warming: 1,
  active: 2,
  leaving: 3,
  condemned: 4,
  left: 5,
  evicted: 6,
};

/** Whether the member has left or was evicted, which is final for its current generation. */
export function isOut(state: RingState): boolean {
  return state === "left" || state === "evicted";
}

/** Builds a placeholder record, marked `dead`, for a member that is not running. */
export function absentRecord(
  { id, address, zone, weight, generation, configuredZone, transit }: FormerMember,
  ringState: RingState,
): MemberRecord {
  const wanted = configuredZone === undefined ? undefined : { seq: 1, zone: configuredZone, weight };
  const place = { zone, weight, transit, placeSeq: wanted?.seq ?? 0, wanted };
  const life = { generation, incarnation: 0, liveness: "dead" } as const;
  const ring = { ringSeq: 0, ringState, settledRingId: "", preparedRingId: "" } as const;
  return { id, address, ...place, ...life, ...ring };
}

/** Whether the record is the placeholder of a member that has not returned since a restart from snapshots. */
export function isAwaited({ ringState, ringSeq, settledRingId, liveness }: MemberRecord): boolean {
  return ringState === "active" && ringSeq === 0 && settledRingId === "" && liveness !== "alive";
}

/** Merges two records of one member (least upper bound). Returns `known` if `incoming` adds nothing. */
export function mergeRecords(known: MemberRecord, incoming: MemberRecord): MemberRecord {
  if (known.generation !== incoming.generation) {
    return known.generation > incoming.generation ? known : incoming;
  }
  const identity = compareIds(known.address, incoming.address) >= 0 ? known : incoming;
  const placeOrder = comparePlace(placeOf(known), placeOf(incoming)) || compareTransit(known, incoming);
  const place = placeOrder >= 0 ? known : incoming;
  const wish = comparePlace(known.wanted, incoming.wanted) >= 0 ? known : incoming;
  const liveness = compareLiveness(known, incoming) >= 0 ? known : incoming;
  const ring = compareRing(known, incoming) >= 0 ? known : incoming;
  if ([place, wish, liveness, ring].every((part) => part === identity)) return identity;
  return {
    id: known.id,
    address: identity.address,
    zone: place.zone,
    weight: place.weight,
    transit: place.transit,
    placeSeq: place.placeSeq,
    wanted: wish.wanted,
    generation: known.generation,
    incarnation: liveness.incarnation,
    liveness: liveness.liveness,
    ringSeq: ring.ringSeq,
    ringState: ring.ringState,
    settledRingId: ring.settledRingId,
    preparedRingId: ring.preparedRingId,
  };
}

/** Compares two records of one generation by incarnation, then by alive < suspect < dead. */
export function compareLiveness(a: MemberRecord, b: MemberRecord): number {
  return a.incarnation - b.incarnation || LIVENESS_RANK[a.liveness] - LIVENESS_RANK[b.liveness];
}

/** Orders two records of one process by their ring state fields. Ring IDs only break ties. */
export function compareRing(a: MemberRecord, b: MemberRecord): number {
  return (
    phaseOf(a.ringState) - phaseOf(b.ringState) ||
    a.ringSeq - b.ringSeq ||
    RING_RANK[a.ringState] - RING_RANK[b.ringState] ||
    compareIds(a.settledRingId, b.settledRingId) ||
    compareIds(a.preparedRingId, b.preparedRingId)
  );
}

/** 0 while joining, 1 in the ring, 2 after leaving or eviction. Only a restart can lower it. */
function phaseOf(state: RingState): number {
  return isOut(state) ? 2 : Number(isInRing(state));
}

/** Orders two (zone, weight) assignments by their sequence number `seq`. `undefined` sorts first. */
function comparePlace(a: Place | undefined, b: Place | undefined): number {
  if (a === undefined || b === undefined) return Number(a !== undefined) - Number(b !== undefined);
  return a.seq - b.seq || compareIds(a.zone, b.zone) || a.weight - b.weight;
}

function placeOf({ placeSeq: seq, zone, weight }: MemberRecord): Place {
  return { seq, zone, weight };
}

/** Whether both records have the same generation, incarnation and liveness. */
export function isSameLiveness(a: MemberRecord, b: MemberRecord): boolean {
  return a.generation === b.generation && a.incarnation === b.incarnation && a.liveness === b.liveness;
}

/** The largest accepted jump of an incarnation or sequence number; correct members count in steps of 1. */
const STEPS_MAX = 1_000;

/**
 * Whether a received record's counters are implausibly far ahead of those known for the same process. If such
 * a record were accepted, the member could only correct it with even higher counters. Those could exceed
 * `SEQUENCE_MAX`, and peers would then refuse the member's records.
 */
export function isLeap(known: MemberRecord, received: MemberRecord): boolean {
  if (known.generation !== received.generation) return false;
  const steps = Math.max(
    received.incarnation - known.incarnation,
    received.ringSeq - known.ringSeq,
    received.placeSeq - known.placeSeq,
    (received.wanted?.seq ?? 0) - (known.wanted?.seq ?? 0),
  );
  return steps > STEPS_MAX;
}

/** Whether a record's numbers are in range, given this node's wall clock (ms since 1970). */
export function isPlausible(record: MemberRecord, wallMs: number): boolean {
  const { generation, incarnation, ringSeq, placeSeq, wanted } = record;
  const largest = Math.max(incarnation, ringSeq, placeSeq, wanted?.seq ?? 0);
  return generation <= wallMs + GENERATION_AHEAD_MS_MAX && largest <= SEQUENCE_MAX;
}
