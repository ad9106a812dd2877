// Formats the ring change in progress as one line: the members that join or leave, the slots copied, and the
// estimated time left. Pure. Each node reports its own slots; the line sums over the nodes that answered.

import { formatCount } from "../../base/text-table.ts";
import { formatDuration } from "../../base/units.ts";
import type { ChangeStatus } from "../../core/rebalance/ring-change-status.ts";
import type { NodeStatus } from "../../core/status.ts";
import type { ClusterView } from "./fetch-cluster-status.ts";

/** Returns a one-line summary of the ring change in progress, or `undefined` if there is none. */
export function changeLine(view: Pick<ClusterView, "asked" | "answers">): string | undefined {
  const leading = leadingChange(view);
  if (leading === undefined) return undefined;
  const { phase, entering, going, moving = [], waitingFor } = leading;
  const own = [...view.answers.values()].map(({ change }) => change).filter((it) => it?.phase === phase);
  const done = own.reduce((sum, { slotsDone }) => sum + slotsDone, 0);
  const total = own.reduce((sum, { slotsTotal }) => sum + slotsTotal, 0);
  const words = [
    ...(entering.length === 0 ? [] : [`${entering.join(", ")} to enter`]),
    ...(going.length === 0 ? [] : [`${going.join(", ")} to go`]),
    ...(moving.length === 0 ? [] : [`${moving.join(", ")} to move`]),
    ...(total === 0 ? [] : [`${formatCount(done)} of ${formatCount(total)} slots copied${leftText(own)}`]),
    ...(waitingFor.length === 0 ? [] : [`waiting for ${waitingFor.join(", ")}`]),
  ];
  const what = phase === "rehearsing" ? "REHEARSING the next ring" : "SETTLING into the new ring";
  return words.length === 0 ? what : `${what}: ${words.join("; ")}`;
}

/** Returns the ring change in progress. Checks every node's status, as some nodes may not know of it yet. */
function leadingChange({ asked, answers }: Pick<ClusterView, "asked" | "answers">): ChangeStatus | undefined {
  const all: readonly NodeStatus[] = [asked, ...answers.values()];
  // Nodes of an earlier version do not report `change`.
  return all.map(({ change }) => change).find((change) => change !== undefined && change.phase !== "none");
}

/** Estimates the time left from the slowest node's remaining slots and its rate so far. */
function leftText(changes: readonly ChangeStatus[]): string {
  let leftMs = 0;
  for (const { slotsDone, slotsTotal, elapsedMs } of changes) {
    if (slotsTotal === slotsDone) continue;
    if (slotsDone === 0) return "";
    leftMs = Math.max(leftMs, ((slotsTotal - slotsDone) * elapsedMs) / slotsDone);
  }
  return leftMs === 0 ? "" : `, about ${formatDuration(leftMs)} left`;
}
