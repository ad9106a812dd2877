// The README's table: the SDK beside Valkey, with one figure in each cell.

import { formatFigure, medianOf } from "./figures.ts";
import type { Runs } from "./method.ts";

export const SUMMARY_HEAD = ["measurement", "Ringhold's SDK", "Valkey"];

/** The first cells of the rows, in their order. */
export const SUMMARY_LABELS = {
  kill: "calls that fail when a node is killed",
  get: "`get` throughput",
  set: "`set` throughput",
  increment: "`increment` throughput",
  express: "throughput of an Express application",
  job: "99th percentile latency beside a batch job",
  join: "99th percentile latency while a node joins",
  overload: "throughput in an overload, relative to its own peak",
} as const;
export type SummaryLabel = keyof typeof SUMMARY_LABELS;

/** A label, the SDK's cell and Valkey's. */
export type SummaryRow = readonly string[];

/** The runs of one side, and those of Valkey between them. */
export type PairedRuns<Result> = Readonly<Record<"own" | "peer", Runs<Result>>>;

/** Returns a row with the `cell` of each side, unless one of its runs was aborted. */
export function summaryRow<Result>(
  label: SummaryLabel,
  { own, peer }: PairedRuns<Result>,
  cell: (runs: Runs<Result>) => string,
): SummaryRow {
  const cells = [own, peer].map((runs) => (runs.includes(undefined) ? "aborted" : cell(runs)));
  return [SUMMARY_LABELS[label], ...cells];
}

/** Returns the cell of a latency: the median of the runs' 99th percentiles. */
export function p99Cell(runs: Runs<{ readonly p99Ms: number }>): string {
  return `${formatFigure(medianOf(runs, (run) => run.p99Ms))} ms`;
}
