// Formats the results of the production workloads, with a row for every run.

import { columnsOf, formatCount, renderTable } from "../../src/base/text/text-table.ts";
import { describeFailures, type Measurement } from "../../src/benchmarks/load/measurement.ts";
import { PHASES, type Phases } from "./run-workload.ts";

export interface Result {
  readonly workload: string;
  readonly side: string;
  /** The scheduled calls a second. */
  readonly rate: number;
  /** The nodes' CPU time per call that `ringhold plan` assumes; `undefined` for Redis clients. */
  readonly planMicros: number | undefined;
  readonly phases: Phases;
}

const FIGURES = ["calls/s", "answered/s", "failed", "p99 ms", "servers µs", "clients µs", "plan µs"];

/** Returns the lines of the table, its legend and a total for each side. */
export function report(results: readonly Result[]): string[] {
  const totals = [...new Set(results.map(({ side }) => side))].map((side) => {
    const runs = results.filter((result) => result.side === side);
    const clean = runs.filter(({ phases }) => PHASES.every((phase) => phases[phase].wrong === 0));
    return `${side}: ${clean.length} of ${runs.length} runs without a failed call`;
  });
  return [
    ...renderTable(columnsOf(["workload", "side"], FIGURES), results.map(rowOf)),
    "",
    `Three figures are for ${PHASES.join(" / ")}, one is for steady. µs are CPU time per answered call.`,
    "Ringhold loses a node in the kill. Valkey loses a replica, which no client uses.",
    ...totals,
  ];
}

/** Returns one line with a run's failures by phase and cause. */
export function describeRun({ workload, side, phases }: Result): string {
  const failed = PHASES.filter((phase) => phases[phase].wrong > 0).map(
    (phase) => `${phase}: ${describeFailures(phases[phase].failures)}`,
  );
  return `workload ${workload}, ${side}: ${failed.join("; ") || "no failed call"}`;
}

function rowOf({ workload, side, rate, planMicros, phases }: Result): string[] {
  const byPhase = (figure: Exclude<keyof Measurement, "failures">): string =>
    PHASES.map((phase) => formatCount(phases[phase][figure])).join(" / ");
  return [
    workload,
    side,
    formatCount(rate),
    formatCount(phases.steady.operationsPerSecond),
    byPhase("wrong"),
    byPhase("p99Ms"),
    byPhase("serverCpuMicros"),
    formatCount(phases.steady.clientCpuMicros),
    planMicros === undefined ? "" : formatCount(planMicros),
  ];
}
