// One sentence for a planned ring change, from start to end, for `status`, `doctor` and the dashboard.
//
// The nodes' verdicts say whether a node may be stopped now, and so switch between SAFE and DEGRADED several
// times in a join or removal. The tools show this sentence instead, unless something has failed.

import { isInRing, type MemberRecord } from "../messages/members.ts";
import { type CopyProgress, describeProgress } from "./copy-progress.ts";
import type { ChangeStatus } from "./ring-change-status.ts";

interface Member extends Pick<MemberRecord, "id" | "ringState" | "liveness"> {
  readonly isReachable: boolean;
}

/** One node's view of the cluster. */
export interface ChangeView {
  readonly members: readonly Member[];
  readonly change: ChangeStatus;
}

/** What a node says about itself. */
export interface NodeProgress extends CopyProgress {
  readonly id: string;
  readonly isSafe: boolean;
  readonly verdict: string;
}

/** Returns a sentence that starts with CHANGING; `undefined` without a planned change, or after a failure. */
export function summarizePlannedChange(
  views: readonly ChangeView[],
  nodes: readonly NodeProgress[],
): string | undefined {
  const changes = views.map(({ change }) => change);
  const planned = changes.find(({ phase }) => phase === "rehearsing");
  const enacted = changes.find((change) => change.enacted !== undefined)?.enacted;
  const settling = changes.find(({ phase }) => phase === "settling");
  // Settling without a ring change is the recovery of a restarted node.
  if (settling !== undefined && enacted === undefined) return undefined;
  const isFinishing = settling !== undefined || nodes.some(({ isSafe }) => !isSafe);
  const change = planned ?? (isFinishing ? enacted : undefined);
  if (change === undefined || hasFailure(views, nodes, change)) return undefined;
  const actions = Object.entries({
    adding: change.entering,
    removing: change.going,
    moving: planned?.moving ?? [],
  })
    .filter(([, ids]) => ids.length > 0)
    .map(([verb, ids]) => `${verb} ${ids.join(", ")}`);
  const { waitingFor = [] } = settling ?? planned ?? {};
  // The few slots of the other nodes would misstate the progress while a new node has reported none.
  const working = nodes.filter(({ slotsTotal }) => slotsTotal > 0).map(({ id }) => id);
  const isUnreported = working.length === 0 || change.entering.some((id) => !working.includes(id));
  const isPreparing = settling === undefined && waitingFor.length > 0 && isUnreported;
  return [
    `CHANGING: still serving, ${actions.join(", ") || "moving slots"}`,
    isPreparing ? "preparing" : describeProgress(nodes),
    ...(waitingFor.length > 0 ? [`waiting for ${waitingFor.join(", ")}`] : []),
  ].join("; ");
}

function hasFailure(
  views: readonly ChangeView[],
  nodes: readonly NodeProgress[],
  { entering, going }: Pick<ChangeStatus, "entering" | "going">,
): boolean {
  const passing = new Set<string>([...entering, ...going]);
  if (nodes.some(({ id, verdict }) => !passing.has(id) && !/^(SAFE|DEGRADED)/.test(verdict))) return true;
  const members = views.flatMap((view) => view.members);
  // A new node has yet to connect, so one view in which a member is reachable is enough.
  const reached = new Set(members.filter(({ isReachable }) => isReachable).map(({ id }) => id));
  return members.some(({ id, ringState, liveness }) =>
    isInRing(ringState)
      ? liveness !== "alive" || !reached.has(id)
      : ringState === "evicted" && passing.has(id),
  );
}
