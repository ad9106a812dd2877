// The status of the ring change in progress, for operators: its phase, which members join and leave, which
// members it waits for, and this node's copy progress. A pure function of the member records, the plan
// (`ring-change.ts`) and the progress of the node's copies (`repair/copy-scheduler.ts`).

import type { MemberId, RingId } from "../../base/ids.ts";
import { isInRing, isInTransit, type MemberRecord } from "../messages/members.ts";
import type { CopyProgress } from "../repair/copy-counts.ts";
import type { RingPlan, RingStateChange } from "./ring-change.ts";

/** The progress of a ring change, as one node sees it. The slot counts cover only that node's work. */
export interface ChangeStatus {
  /**
   * `rehearsing`: the change is planned, and nodes pre-copy their new slots. `settling`: the new ring, or a
   * step towards it, is in use, and nodes copy the remaining differences.
   */
  readonly phase: "none" | "rehearsing" | "settling";
  /** The members that join and leave in the planned change; empty without one. */
  readonly entering: readonly MemberId[];
  readonly going: readonly MemberId[];
  /** The members whose weight or zone changes. */
  readonly moving: readonly MemberId[];
  /** Live members that have not finished the current phase, in the order of their records. */
  readonly waitingFor: readonly MemberId[];
  /** How many slots this node has copied in this phase, and how many it must copy in total. */
  readonly slotsDone: number;
  readonly slotsTotal: number;
  /** The slots whose entries have arrived, compared or not. Missing without a copy job. */
  readonly slotsReceived?: number | undefined;
  /** The change that has just taken effect, while the nodes finish it. */
  readonly enacted?: Pick<ChangeStatus, "entering" | "going">;
  /** Milliseconds since this node began copying in this phase; 0 if it has nothing to copy. */
  readonly elapsedMs: number;
}

export interface ChangeStatusInput {
  readonly records: readonly MemberRecord[];
  readonly ringId: RingId | "";
  readonly plan: RingPlan | undefined;
  readonly plannedRingId: RingId | "";
  readonly preCopy: CopyProgress | undefined;
  readonly warming: CopyProgress | undefined;
  readonly monoMs: number;
}

/** Computes the status. An unfinished ring change is reported before a planned one, which it blocks. */
export function changeStatus(input: ChangeStatusInput): ChangeStatus {
  const { records, ringId, plan, plannedRingId, preCopy, warming } = input;
  const unsettled = records.filter(
    ({ ringState, liveness, settledRingId }) =>
      isInRing(ringState) && liveness !== "dead" && settledRingId !== ringId,
  );
  const changes = plan?.changes ?? [];
  const idsOf = (holds: (change: RingStateChange) => boolean) => changes.filter(holds).map(({ id }) => id);
  const isJoining = (id: MemberId) =>
    records.some(
      (each) => each.id === id && (each.ringState === "joining" || each.transit?.role === "entering"),
    );
  const planned = {
    entering: idsOf(({ id, ringState }) => isJoining(id) && isInRing(ringState)),
    going: idsOf(({ ringState }) => !isInRing(ringState)),
    moving: idsOf(({ id, place }) => place !== undefined && !isJoining(id)),
  };
  if (ringId !== "" && (unsettled.length > 0 || warming !== undefined || records.some(isInTransit))) {
    const waitingFor = unsettled.map(({ id }) => id);
    return { phase: "settling", ...planned, waitingFor, ...progressOf(warming, input.monoMs) };
  }
  if (plan === undefined) {
    return { phase: "none", ...planned, waitingFor: [], ...progressOf(undefined, input.monoMs) };
  }
  const waitingFor = plan.members
    .filter(({ liveness, preparedRingId }) => liveness !== "dead" && preparedRingId !== plannedRingId)
    .map(({ id }) => id);
  return { phase: "rehearsing", ...planned, waitingFor, ...progressOf(preCopy, input.monoMs) };
}

function progressOf(
  progress: CopyProgress | undefined,
  monoMs: number,
): Pick<ChangeStatus, "slotsDone" | "slotsReceived" | "slotsTotal" | "elapsedMs"> {
  if (progress === undefined) return { slotsDone: 0, slotsTotal: 0, elapsedMs: 0 };
  const { sinceMs, ...slots } = progress;
  return { ...slots, elapsedMs: Math.max(0, Math.round(monoMs - sinceMs)) };
}
