// The README's table. Each cell compares one side with the runs of Valkey that took turns with it.

import { OWN_SIDES, type OwnSide, type Runs } from "./method.ts";

export const SUMMARY_HEAD = ["three nodes, relative to Valkey", "SDK", "Redis port", "Redis port, unordered"];

/** The first cells of the rows, in their order. */
export const SUMMARY_LABELS = {
  kill: "failed calls when a node is killed",
  join: "copies a second when a fourth node joins",
  job: "p50 / p99 beside a batch job of sets, ms",
  get: "`get` calls a second",
  set: "`set` calls a second",
  increment: "`increment` calls a second",
  express: "Express requests a second",
} as const;
export type SummaryLabel = keyof typeof SUMMARY_LABELS;

/** A label, and a cell for each of Ringhold's sides. */
export type SummaryRow = readonly string[];

/** The runs of one side, and those of Valkey between them. */
export type PairedRuns<Result> = Readonly<Record<"own" | "peer", Runs<Result>>>;

/** Returns a row with the `cell` of each side that was measured, unless a run of its pair was aborted. */
export function summaryRow<Result>(
  label: SummaryLabel,
  pairOf: (side: OwnSide) => PairedRuns<Result>,
  cell: (pair: PairedRuns<Result>, side: OwnSide) => string,
): SummaryRow {
  const cells = OWN_SIDES.map((side) => {
    const pair = pairOf(side);
    if (pair.own.length === 0) return "";
    return [...pair.own, ...pair.peer].includes(undefined) ? "aborted" : cell(pair, side);
  });
  return [SUMMARY_LABELS[label], ...cells];
}
