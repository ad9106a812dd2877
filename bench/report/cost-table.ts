// The layout of the tables that compare throughput and processor time with Valkey in a closed loop.

import { formatCount } from "../../src/base/text/text-table.ts";
import { median } from "../lib/median.ts";
import { PORT_MODES } from "../lib/redis-port.ts";
import type { Comparison, Measured, Turn } from "./comparison.ts";
import { eachRound, figuresOf, formatCost, formatFigure, spread } from "./figures.ts";
import { type OwnSide, SIDE_TITLES } from "./method.ts";
import { SUMMARY_LABELS, type SummaryLabel, type SummaryRow } from "./summary.ts";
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

/** Returns each side's medians in the comparisons with this title. Valkey's are those beside the SDK. */
export function costSummary(
  label: SummaryLabel,
  title: string,
  comparisons: readonly Comparison[],
): SummaryRow {
  const sdk = find(comparisons, { title, side: "Ringhold" });
  const ports = PORT_MODES.map((side) => find(comparisons, { title, side })?.own);
  return [SUMMARY_LABELS[label], ...[sdk?.own, ...ports, sdk?.peer].map(summarize)];
}

function find(
  comparisons: readonly Comparison[],
  { title, side }: { readonly title: string; readonly side: OwnSide },
): Comparison | undefined {
  return comparisons.find((comparison) => comparison.title === title && comparison.side === side);
}

/** Divides the rates within each round, which cancels slow changes of the machine's speed. */
function relative(comparison: Pick<Comparison, "own" | "peer"> | undefined): string {
  if (comparison === undefined) return "";
  const ratios = comparison.own.runs.map((turn, round) => {
    const peer = comparison.peer.runs[round];
    return turn === undefined || peer === undefined ? undefined : turn.rate / peer.rate;
  });
  return spread(ratios, Number);
}

function summarize(measured: Measured | undefined): string {
  if (measured === undefined) return "";
  const { runs, warmUp } = measured;
  if (runs.includes(undefined)) return "aborted";
  const middle = (read: (turn: Turn) => number): string => formatFigure(median(figuresOf(runs, read)));
  const cell = `${middle((turn) => turn.rate)}/s, ${middle((turn) => turn.appMicros + turn.serverMicros)} µs`;
  return warmUp?.isLevel === false ? `${cell} (still rising)` : cell;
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
