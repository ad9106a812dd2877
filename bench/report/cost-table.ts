// The layout of the tables that compare throughput and processor time with Valkey in a closed loop.

import { formatCount } from "../../src/base/text/text-table.ts";
import { PORT_MODES } from "../lib/redis-port.ts";
import type { Comparison, Turn } from "./comparison.ts";
import { eachRound, formatCost, formatFigure, medianOf, spread } from "./figures.ts";
import { type OwnSide, type Runs, SIDE_TITLES } from "./method.ts";
import { type PairedRuns, SUMMARY_LABELS, type SummaryLabel, type SummaryRow } from "./summary.ts";
import type { Table } from "./table.ts";

const PORT_HEAD = { port: "Redis port, relative", "port-unordered": "unordered" } as const;

/** Returns a row for each title of the SDK's comparisons. `subject` heads the first column. */
export function costTable(subject: string, comparisons: readonly Comparison[]): Table {
  const modes = PORT_MODES.filter((mode) => comparisons.some(({ side }) => side === mode));
  const rows = comparisons
    .filter(({ side }) => side === "Ringhold")
    .map(({ title, own, peer }) => [
      title,
      spread(own.runs, (run) => run.rate),
      relative({ own, peer }),
      ...[own, peer].map(({ runs }) => formatCost(runs, (run) => [run.appMicros, run.serverMicros])),
      ...modes.map((mode) => relative(find(comparisons, { title, side: mode }))),
    ]);
  const head = [subject, "a second", "relative to Valkey", "µs", "Valkey's µs"];
  return { head: [...head, ...modes.map((mode) => PORT_HEAD[mode])], rows, note: noteOn(comparisons) };
}

/** Returns the SDK's median ratio in the comparison with this title, as {@link costTable} prints it. */
export function costSummary(
  label: SummaryLabel,
  title: string,
  comparisons: readonly Comparison[],
): SummaryRow {
  const comparison = find(comparisons, { title, side: "Ringhold" });
  const ratios = ratiosOf(pairOf(comparison));
  const remark = comparison?.own.warmUp?.isLevel === false ? " (still rising)" : "";
  const cell = ratios.includes(undefined) ? "aborted" : `${formatFigure(medianOf(ratios, Number))}×${remark}`;
  return [SUMMARY_LABELS[label], cell, "1×"];
}

function find(
  comparisons: readonly Comparison[],
  { title, side }: { readonly title: string; readonly side: OwnSide },
): Comparison | undefined {
  return comparisons.find((comparison) => comparison.title === title && comparison.side === side);
}

function relative(comparison: Pick<Comparison, "own" | "peer"> | undefined): string {
  return comparison === undefined ? "" : spread(ratiosOf(pairOf(comparison)), Number);
}

function pairOf(comparison: Pick<Comparison, "own" | "peer"> | undefined): PairedRuns<Turn> {
  return { own: comparison?.own.runs ?? [], peer: comparison?.peer.runs ?? [] };
}

/** Divides the rates within each round, which cancels slow changes of the machine's speed. */
function ratiosOf({ own, peer }: PairedRuns<Turn>): Runs<number> {
  return own.map((turn, round) => {
    const beside = peer[round];
    return turn === undefined || beside === undefined ? undefined : turn.rate / beside.rate;
  });
}

function noteOn(comparisons: readonly Comparison[]): string {
  const all = comparisons.flatMap(({ title, side, own, peer }) => [
    { name: `${SIDE_TITLES[side]} (${title})`, ...own },
    { name: `Valkey (${title})`, ...peer },
  ]);
  const failures = all.flatMap(({ name, runs, warmUp }) => [
    ...(warmUp?.failed ? [`${formatCount(warmUp.failed)} in the warm-up of ${name}`] : []),
    ...(runs.some((run) => run?.failed !== 0) ? [`${eachRound(runs, (run) => run.failed)} on ${name}`] : []),
  ]);
  const rising = all.filter(({ warmUp }) => warmUp?.isLevel === false).map(({ name }) => name);
  const note = failures.length === 0 ? "None failed." : `Failed: ${failures.join("; ")}.`;
  return rising.length === 0 ? note : `${note} Not level after the warm-up: ${rising.join("; ")}.`;
}
