// The README's table: what a kill does, and what calls and web requests cost. Several tables give its rows.

import { type Runs, SIDES, type Side } from "./method.ts";

export const SUMMARY_HEAD = ["three nodes", "SDK", "Redis port", "Redis port, unordered", "Valkey"] as const;

/** The first cells of the rows, in their order. */
export const SUMMARY_LABELS = {
  kill: "failed calls when a node is killed, at 2,000 a second",
  killSlowest: "slowest call in those kills",
  production: "production workloads with a kill: runs without a failed call",
  productionWorst: "failed calls in the worst run",
  get: "`get`, 64 callers",
  set: "`set`, 64 callers",
  increment: "`increment`, 64 callers",
  loneIncrement: "`increment`, 1 caller",
  express: "Express request, 64 in flight",
  lightExpress: "Express request, 8 in flight",
} as const;
export type SummaryLabel = keyof typeof SUMMARY_LABELS;

export const SUMMARY_NOTE = `Rates are medians, and µs are the processor time of the application and all servers for one call. Redis clients use a
node that survives. Valkey is a cluster in the first two rows, has two replicas in the next two, and is otherwise one
server.`;

/** A label, and a cell for each side. */
export type SummaryRow = readonly string[];

/** Returns a row with the `cell` of each side, unless one of its runs was aborted. */
export function summaryRow<Result>(
  label: SummaryLabel,
  runs: Readonly<Record<Side, Runs<Result>>>,
  cell: (results: readonly Result[], side: Side) => string,
): SummaryRow {
  const cells = SIDES.map((side) => {
    const results = runs[side].filter((run) => run !== undefined);
    return results.length < runs[side].length ? "aborted" : cell(results, side);
  });
  return [SUMMARY_LABELS[label], ...cells];
}
