// When the ring changes, and for whom: one planned change at a time, rehearsed by all, enacted in one step.
//
//   planned --> rehearsed by everybody --> enacted by the arbiter --> settled by everybody --> the next one
//
// **Planned.** The plan follows from the member records alone, so all members have the same:
// - Members go that are condemned, or that asked to leave and live.
// - Members that asked for another weight or zone get it.
// - New members come: at most as many as are there already, or any number while there are fewer than copies,
//   so that a young cluster becomes whole at once.
// - Nobody comes or moves while a member is dead and may come back: a slot with a dead replica and a new one
//   has no majority.
//
// **Rehearsed.** Everybody who will be in the planned ring copies what it would gain there, and says so in
// its record. Writes go to the planned replicas as well meanwhile.
//
// **Enacted.** When all have rehearsed, and all are settled on the present ring, the arbiter writes the new
// states of all members concerned in one message. It is the lowest id alive in the ring. So there are no
// rings in between.
//
// A change is safe whenever it happens (`cluster/slot-states.ts` says why). The order is kept because two
// changes at once can leave slots without enough counted replicas to serve. Two arbiters that disagree, in a
// partition, can at worst make two changes. That costs availability for a moment, never data.
//
// Who is waited for:
// - Dead members that stay, until they know the present ring, or go. A member that missed a ring would count
//   for slots that it lost there, if the next one gave them back.
// - Members that fill their slots, except before evictions: they may be waiting for the very members that are
//   to go. (The next ring does not change whom they copy from: `repair/former-holders.ts`.)
//
//   joining --enacted--> warming --all slots count--> active
//   active --leave asked--> leaving --enacted--> left
//   active --dead for long--> condemned --enacted--> evicted
//
// A joiner whose rehearsal gets nowhere withdraws, and comes back later (`abort-rules.ts`). A restart is
// no ring change: the node comes back as `warming` at once.

import { compareIds, type MemberId, type RingId } from "../../base/ids.ts";
import {
  isInRing,
  type MemberRecord,
  type Place,
  placed,
  type RingState,
  wantedPlace,
} from "../messages/members.ts";
import { RING_MEMBERS_MAX } from "../ring/ring.ts";

/** What becomes of one member. */
export interface RingStateChange {
  readonly id: MemberId;
  /** The present state when only the member's place changes. */
  readonly ringState: RingState;
  readonly place?: Place;
}

/** A change of the ring. */
export interface RingPlan {
  /** Who will be in the ring, with the weights and zones that they will have. */
  readonly members: readonly MemberRecord[];
  readonly changes: readonly RingStateChange[];
}

/** What a decision needs to see. */
export interface RingChangeView {
  readonly self: MemberRecord;
  readonly records: readonly MemberRecord[];
  readonly ringId: RingId | "";
  readonly plan: RingPlan | undefined;
  /** The ring that the plan makes; "" without one. */
  readonly plannedRingId: RingId | "";
  /** Whether all slots of this node count. */
  readonly isFilled: boolean;
  /** Whether the member answers now; a cut may be too young for suspicions. True for this node itself. */
  isReachable(member: MemberId): boolean;
  /**
   * Whether the member's process has ended for certain. Then it is not part of the whole that a majority is
   * counted of.
   */
  isGone(member: MemberId): boolean;
}

/**
 * The change that the records ask for; `undefined` when they ask for none.
 *
 * @param replicas Copies wanted of each key.
 * @param ringId The present ring, as the records have it.
 */
export function planOf(
  records: readonly MemberRecord[],
  replicas: number,
  ringId: RingId | "",
): RingPlan | undefined {
  const staying = records.filter(isStaying);
  const leaving = records.filter((record) => isInRing(record.ringState) && !isStaying(record));
  // A member that fills its slots may be waiting for one that is gone. So those that are gone go first, and
  // alone.
  const isFilling = staying.some(
    ({ ringState, settledRingId }) => ringState === "warming" || settledRingId !== ringId,
  );
  const isAnyGone = leaving.some(({ liveness }) => liveness === "dead");
  const isWhole = staying.every(({ liveness }) => liveness !== "dead") && !(isFilling && isAnyGone);
  // New members that find no room wait.
  const room = Math.max(0, RING_MEMBERS_MAX - staying.length);
  const joining = records
    .filter(({ ringState, liveness }) => isWhole && ringState === "joining" && liveness === "alive")
    .sort((a, b) => compareIds(a.id, b.id))
    .slice(0, staying.length < replicas ? room : Math.min(room, staying.length));
  const moving = isWhole ? staying.flatMap(moveOf) : [];
  if (leaving.length + joining.length + moving.length === 0) return undefined;
  const members = [...staying, ...joining].map((record) => {
    const place = moving.find(({ id }) => id === record.id)?.place;
    return place === undefined ? record : placed(record, place);
  });
  // When all who live leave, the lowest id of them stays until it is alone. There is no ring of nobody, nor
  // of the dead.
  const last = members.every(({ liveness }) => liveness === "dead") ? lowestAlive(leaving) : undefined;
  if (last !== undefined) members.push(last);
  if (members.length === 0) return undefined;
  const changes: RingStateChange[] = [
    ...moving,
    ...joining.map(({ id }): RingStateChange => ({ id, ringState: "warming" })),
  ];
  for (const { id, liveness } of leaving) {
    if (id !== last?.id) changes.push({ id, ringState: liveness === "dead" ? "evicted" : "left" });
  }
  return changes.length === 0 ? undefined : { members, changes };
}

/** What this node is to become by itself, if anything. */
export function ownNextState({ self, records, ringId, isFilled }: RingChangeView): RingState | undefined {
  if (self.ringState === "warming" && isFilled && ringId !== "") return "active";
  // The last one has nobody to hand over to.
  const isAlone = records.every(({ id, ringState }) => id === self.id || !isInRing(ringState));
  return self.ringState === "leaving" && isAlone ? "left" : undefined;
}

/** What this node is to enact now as the arbiter; empty when it is not the one, or not all is ready. */
export function changesToEnact(view: RingChangeView): readonly RingStateChange[] {
  const { self, records, ringId, plan, plannedRingId } = view;
  if (plan === undefined || ringId === "" || arbiterOf(records) !== self.id) return [];
  // A dead member that stays may be back in time. It must not have missed a whole ring in which slots were
  // not its own.
  const concerned = records.filter(
    (record) => isInRing(record.ringState) && (record.liveness !== "dead" || isStaying(record)),
  );
  // A member that fills its slots may be waiting for the very members that are to be evicted, and never be
  // settled.
  const isEviction = plan.changes.every(({ ringState }) => ringState === "evicted");
  const isSettled = concerned.every(
    ({ settledRingId, ringState, liveness }) =>
      settledRingId === ringId || (isEviction && (ringState === "warming" || liveness !== "dead")),
  );
  const isRehearsed = plan.members.every(
    ({ liveness, preparedRingId }) => liveness === "dead" || preparedRingId === plannedRingId,
  );
  return isSettled && isRehearsed && hasMajority(view) ? plan.changes : [];
}

/** Whether a majority of the ring is alive and answers. */
export function hasMajority(view: Pick<RingChangeView, "records" | "isReachable" | "isGone">): boolean {
  const ring = view.records.filter(({ id, ringState }) => isInRing(ringState) && !view.isGone(id));
  const answering = ring.filter(({ id, liveness }) => liveness !== "dead" && view.isReachable(id));
  return 2 * answering.length > ring.length;
}

/** The lowest id alive in the ring. */
export function arbiterOf(records: readonly MemberRecord[]): MemberId | undefined {
  return lowestAlive(records.filter(({ ringState }) => isInRing(ringState)))?.id;
}

/** The change of a member that asks for another place and is there to take it. */
function moveOf(record: MemberRecord): readonly RingStateChange[] {
  const { id, ringState, liveness } = record;
  const place = wantedPlace(record);
  const isThere = liveness === "alive" && (ringState === "active" || ringState === "warming");
  return place !== undefined && isThere ? [{ id, ringState, place }] : [];
}

/**
 * A condemned member that turns out to live stays; it is about to say so itself. One that leaves and is dead
 * goes when it is back or condemned. Before that it may have a lease, and a majority of some slot together
 * with others that leave (`view-lease.ts`).
 */
function isStaying({ ringState, liveness }: MemberRecord): boolean {
  if (ringState === "condemned") return liveness !== "dead";
  return isInRing(ringState) && (ringState !== "leaving" || liveness === "dead");
}

function lowestAlive(records: readonly MemberRecord[]): MemberRecord | undefined {
  let lowest: MemberRecord | undefined;
  for (const record of records) {
    if (record.liveness !== "alive") continue;
    if (lowest === undefined || compareIds(record.id, lowest.id) < 0) lowest = record;
  }
  return lowest;
}
