// Turns the results of several rounds into table cells. An impossible figure shows a fault in the
// measurement, so these functions throw a RangeError for it, and its table is not written.

import { formatCount } from "../../src/base/text/text-table.ts";
import { median } from "../lib/median.ts";
import type { Runs } from "./method.ts";

type Read<Result> = (result: Result) => number;

/** Formats a measurement with two significant digits, or three from 100 on. */
export function formatFigure(value: number): string {
  // The time per successful call is infinite if none succeeded.
  if (checked(value) === Number.POSITIVE_INFINITY) return "none";
  return value === 0 || Math.abs(value) >= 10
    ? formatCount(Number(value.toPrecision(3)))
    : value.toPrecision(2);
}

/** Returns one figure of each completed run. */
function figuresOf<Result>(runs: Runs<Result>, read: Read<Result>): number[] {
  return runs.flatMap((run) => (run === undefined ? [] : checked(read(run))));
}

/** Returns the median of one figure of the completed runs. */
export function medianOf<Result>(runs: Runs<Result>, read: Read<Result>): number {
  return median(figuresOf(runs, read));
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
  return runs.map((run) => (run === undefined ? "aborted" : formatCount(checked(read(run))))).join(" / ");
}

/** Returns the medians of the processor time in the application and in the servers: `28 + 20`. */
export function formatCost<Result>(
  runs: Runs<Result>,
  read: (result: Result) => readonly [app: number, servers: number],
): string {
  if (runs.every((run) => run === undefined)) return "aborted";
  return ([0, 1] as const).map((part) => formatFigure(medianOf(runs, (run) => read(run)[part]))).join(" + ");
}

/** Returns the total of one figure of the completed runs. */
export function totalOf<Result>(runs: Runs<Result>, read: Read<Result>): number {
  return figuresOf(runs, read).reduce((total, figure) => total + figure, 0);
}

/** Returns the failed calls of every round, and the range of all its calls: `0 / 3 / 0 of 14,000–14,002`. */
export function failedOf(runs: Runs<Readonly<Record<"failed" | "calls", number>>>): string {
  const calls = figuresOf(runs, (run) => run.calls);
  if (calls.length === 0) return "aborted";
  const range = new Set([Math.min(...calls), Math.max(...calls)].map(formatCount));
  return `${eachRound(runs, (run) => checked(run.failed, { of: run.calls }))} of ${[...range].join("–")}`;
}

/** Returns a part as a percentage of its whole. */
export function percent(part: number, { of }: { readonly of: number }): number {
  return checked((100 * checked(part, { of })) / of);
}

/** Returns the figure, unless it is negative, not a number, or more than the whole that it is a part `of`. */
function checked(figure: number, { of }: { readonly of?: number } = {}): number {
  if (figure >= 0 && (of === undefined || figure <= of)) return figure;
  const text = of === undefined ? figure : `${figure} of ${of}`;
  throw new RangeError(`Impossible figure ${text}: check how the runs printed above were measured`);
}
