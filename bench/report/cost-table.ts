// The layout of the tables that compare throughput and processor time with Valkey in a closed loop.

import type { Turn } from "../lib/call-back-to-back.ts";
import { median } from "../lib/median.ts";
import { eachRound, figuresOf, formatFigure, spread } from "./figures.ts";
import { type Runs, SIDES, type Side } from "./method.ts";
import type { SummaryRow, Table } from "./table.ts";

export interface Comparison {
  readonly title: string;
  readonly runs: Readonly<Record<Side, Runs<Turn>>>;
}

/** Returns a row for each comparison, and the failed calls as a note. `subject` heads the first column. */
export function costTable(subject: string, comparisons: readonly Comparison[]): Table {
  const failures = comparisons.flatMap(({ title, runs }) =>
    SIDES.filter((side) => runs[side].some((run) => run?.failed !== 0)).map(
      (side) => `${eachRound(runs[side], (run) => run.failed)} on ${side} (${title})`,
    ),
  );
  return {
    head: [subject, "a second", "relative to Valkey", "µs", "Valkey's µs"],
    rows: comparisons.map(({ title, runs }) => [
      title,
      spread(runs.Ringhold, (run) => run.rate),
      spread(ratiosOf(runs), Number),
      ...SIDES.map((side) => costOf(runs[side])),
    ]),
    note: failures.length === 0 ? "None failed in any round." : `Failed: ${failures.join("; ")}.`,
  };
}

/** Returns the comparisons with the highest and the lowest median ratio to Valkey. */
export function costSummary(label: string, comparisons: readonly Comparison[]): SummaryRow {
  const cells = comparisons
    .map(({ title, runs }) => ({ title, ratio: median(ratiosOf(runs)) }))
    .sort((left, right) => right.ratio - left.ratio)
    .map(({ title, ratio }) => `${formatFigure(ratio)} (${title})`);
  return [label, cells[0] ?? "", cells.at(-1) ?? ""];
}

/** Divides within each round, which cancels slow changes of the machine's speed. */
function ratiosOf({ Ringhold, Valkey }: Comparison["runs"]): number[] {
  return Ringhold.flatMap((own, round) => {
    const peer = Valkey[round];
    return own === undefined || peer === undefined ? [] : own.rate / peer.rate;
  });
}

function costOf(runs: Runs<Turn>): string {
  return (["appMicros", "serverMicros"] as const)
    .map((part) => formatFigure(median(figuresOf(runs, (run) => run[part]))))
    .join(" + ");
}
