// Formats a planned ring change, or the copying after a failure, as one line. Pure.

import { describeProgress } from "../../core/rebalance/copy-progress.ts";
import { summarizePlannedChange } from "../../core/rebalance/planned-change-summary.ts";
import type { ClusterView } from "./fetch-cluster-status.ts";

type Answers = Pick<ClusterView, "answers">;

/** The line that replaces the verdict during a planned change; `undefined` at other times. */
export function plannedChangeLine({ answers }: Answers): string | undefined {
  const views = [...answers.values()];
  const nodes = views.map(({ id, isSafe, verdict, change }) => ({ id, isSafe, verdict, ...change }));
  return summarizePlannedChange(views, nodes);
}

/** Says which nodes are copying slots and how far they are; `undefined` if none is. */
export function copyLine({ answers }: Answers): string | undefined {
  const copying = [...answers.values()].filter(({ change }) => change.slotsTotal > 0);
  if (copying.every(({ change }) => change.slotsDone === change.slotsTotal)) return undefined;
  const names = copying.map(({ id }) => id).join(", ");
  return `COPYING to ${names}: ${describeProgress(copying.map(({ change }) => change))}`;
}

/** The progress of whatever moves data now; `undefined` if nothing does. */
export function changeLine(view: Answers): string | undefined {
  return plannedChangeLine(view) ?? copyLine(view);
}
