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
