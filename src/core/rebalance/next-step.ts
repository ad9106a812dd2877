// Divides a ring change into steps (`ring/ring-steps.ts`) if it would otherwise take a slot's quorum away.
// Each step is an ordinary ring change. There is one pre-copy, for the last ring.
//
// The members that enter, move or go carry a `transit` in their records until the last step. Meanwhile the
// plan admits no further change (`ring-change.ts`). It departs from the last ring only after a fault, such as
// the restart of a leaving member, and then takes effect in one step.

import { isInRing, type MemberRecord, placed } from "../messages/members.ts";
import { stepOf, type Transit } from "../messages/transit.ts";
import { countSlots } from "../ring/count-slots.ts";
import type { Ring } from "../ring/ring.ts";
import { endMembersOf, spareOf } from "../ring/ring-steps.ts";
import type { RingPlan, RingStateChange } from "./ring-change.ts";

/** The current ring, the ring of the plan, and the records of all members. */
export interface PlannedChange {
  readonly from: Ring;
  readonly to: Ring;
  readonly records: readonly MemberRecord[];
}

/** Adds the next step to the plan, if it needs one. */
export function withNextStep(plan: RingPlan, change: PlannedChange): RingPlan {
  const { from, to, records } = change;
  const isContinued = from.ends?.last.id === to.id;
  if (plan.isHeld === true || (stepOf(from.members) > 0 && !isContinued) || isUrgentEviction(plan, change))
    return plan;
  // As before the first step, only a leaving member cannot wait for one that may return.
  const isHeld =
    isContinued &&
    plan.members.some(({ liveness }) => liveness !== "alive") &&
    records.every(({ ringState }) => ringState !== "leaving");
  return { ...plan, isContinued, isHeld, step: from.keepsQuorumsIn(to) ? undefined : stepTo(plan, change) };
}

/** Whether the plan evicts a member for which others may be waiting, so that a step would never settle. */
function isUrgentEviction({ changes }: RingPlan, { from, records }: PlannedChange): boolean {
  const evicted = changes.filter(({ ringState }) => ringState === "evicted").map(({ id }) => id);
  if (evicted.length === 0) return false;
  const isLacking = (record: MemberRecord): boolean =>
    record.liveness === "dead" ||
    (from.ends === undefined ? record.settledRingId !== from.id : hasRestarted(record));
  const lacksQuorum = (list: readonly string[]): boolean =>
    evicted.filter((id) => list.includes(id)).length > spareOf(from.copies);
  const others = records.filter(({ id }) => from.has(id) && !evicted.includes(id));
  return others.some(isLacking) || countSlots(from, lacksQuorum) > 0;
}

function hasRestarted({ ringState, transit }: MemberRecord): boolean {
  return ringState === "warming" && transit?.role !== "entering";
}

function stepTo(plan: RingPlan, { from, to, records }: PlannedChange): RingPlan["step"] {
  const step = stepOf(from.members) + 1;
  const planned = new Map(plan.changes.map((change) => [change.id, change]));
  const members: MemberRecord[] = [];
  const changes: RingStateChange[] = [];
  for (const record of records.filter(({ id }) => from.has(id) || to.has(id))) {
    const { id, ringState, placeSeq, zone, weight } = record;
    const change = planned.get(id);
    if (change === undefined) {
      members.push(record);
      continue;
    }
    const place = change.place ?? { seq: placeSeq + 1, zone, weight };
    const transit = { ...(record.transit ?? { role: roleOf(record, change), zone, weight }), step };
    members.push(placed(record, place, transit));
    changes.push({ id, ringState: isInRing(ringState) ? ringState : "warming", place, transit });
  }
  const copies = Math.min(from.replicas, members.length);
  return spareOf(copies) > 0 && endMembersOf(members, copies) ? { members, changes } : undefined;
}

function roleOf(record: MemberRecord, { ringState }: RingStateChange): Transit["role"] {
  if (!isInRing(record.ringState)) return "entering";
  return isInRing(ringState) ? "moving" : ringState === "left" ? "leaving" : "dead";
}
