// Turns the results of several rounds into table cells.

import { formatCount } from "../../src/base/text/text-table.ts";
import { median } from "../lib/median.ts";
import type { Runs } from "./method.ts";

type Read<Result> = (result: Result) => number;

/** Formats a measurement with two significant digits, or three from 100 on. */
export function formatFigure(value: number): string {
  if (!Number.isFinite(value)) return "none";
  return value === 0 || Math.abs(value) >= 10
    ? formatCount(Number(value.toPrecision(3)))
    : value.toPrecision(2);
}

/** Returns one figure of each completed run. */
export function figuresOf<Result>(runs: Runs<Result>, read: Read<Result>): number[] {
  return runs.flatMap((run) => (run === undefined ? [] : read(run)));
}

/** Returns the median of the completed runs, with their range unless all agree: `42 (41–60)`. */
export function spread<Result>(runs: Runs<Result>, read: Read<Result>): string {
  const figures = figuresOf(runs, read);
  if (figures.length === 0) return "aborted";
  const [least, most] = [formatFigure(Math.min(...figures)), formatFigure(Math.max(...figures))];
  return least === most ? least : `${formatFigure(median(figures))} (${least}–${most})`;
}

/** Returns a count for every round, since a median would hide a bad one: `0 / 1,204 / 0`. */
export function eachRound<Result>(runs: Runs<Result>, read: Read<Result>): string {
  return runs.map((run) => (run === undefined ? "aborted" : formatCount(read(run)))).join(" / ");
}

/** Returns the medians of the processor time in the application and in the servers: `28 + 20`. */
export function formatCost<Result>(
  runs: Runs<Result>,
  read: (result: Result) => readonly [app: number, servers: number],
): string {
  if (runs.every((run) => run === undefined)) return "aborted";
  return ([0, 1] as const)
    .map((part) => formatFigure(median(figuresOf(runs, (run) => read(run)[part]))))
    .join(" + ");
}

/** Returns the total of one figure of the completed runs. */
export function totalOf<Result>(runs: Runs<Result>, read: Read<Result>): number {
  return figuresOf(runs, read).reduce((total, figure) => total + figure, 0);
}

/** Returns the failed calls of every round, and the median number of calls: `0 / 3 / 0 of 14,000`. */
export function failedOf(runs: Runs<Readonly<Record<"failed" | "calls", number>>>): string {
  const calls = figuresOf(runs, (run) => run.calls);
  return calls.length === 0
    ? "aborted"
    : `${eachRound(runs, (run) => run.failed)} of ${formatCount(median(calls))}`;
}
