// Formats the results of the rebalance benchmark as text tables. Pure.

import { columnsOf, formatCount, renderTable } from "../../base/text/text-table.ts";
import { formatBytes } from "../../base/text/units.ts";
import { formatMs } from "../traffic/report.ts";
import type { Phase, SubjectResult } from "./scenario.ts";
import type { Moved } from "./system-under-test.ts";

/** Renders the amount of data moved and the time taken: one row per system and step. */
export function renderMoves(results: readonly SubjectResult[]): string[] {
  const figures = ["copies moved", "bytes", "ideal", "moved/ideal", "start s", "move s", "copies/s"];
  const columns = columnsOf(["moves", "step"], [...figures, "p99/quiet"]);
  const rows = results.flatMap((result) =>
    result.phases.flatMap((phase) =>
      phase.moved === undefined ? [] : [moveRow(result, phase, phase.moved)],
    ),
  );
  return renderTable(columns, rows);
}

function moveRow({ subject, phases }: SubjectResult, { name, stats }: Phase, moved: Moved): string[] {
  const { keysMoved, bytesMoved, keysIdeal, startMs, moveMs } = moved;
  const quietP99Ms = phases.find(({ isMove }) => !isMove)?.stats.p99Ms ?? 0;
  return [
    subject,
    name,
    formatCount(keysMoved),
    formatBytes(bytesMoved),
    formatCount(keysIdeal),
    keysIdeal === 0 ? "-" : (keysMoved / keysIdeal).toFixed(2),
    (startMs / 1000).toFixed(1),
    (moveMs / 1000).toFixed(1),
    moveMs === 0 ? "-" : formatCount((keysMoved * 1000) / moveMs),
    (quietP99Ms === 0 ? 0 : stats.p99Ms / quietP99Ms).toFixed(2),
  ];
}

/** Renders errors and latency: one row per system and phase. */
export function renderPhases(results: readonly SubjectResult[]): string[] {
  const figures = ["seconds", "calls", "failed", "missed", "stale", "p50", "p99", "p99.9", "slowest"];
  const columns = columnsOf(["callers", "phase"], figures);
  const rows = results.flatMap(({ subject, phases }) =>
    phases.map(({ name, fromSeconds, toSeconds, stats }) => [
      ...[subject, name, (toSeconds - fromSeconds).toFixed(1)],
      ...[stats.calls, stats.failed, stats.missed, stats.stale].map(formatCount),
      ...[stats.p50Ms, stats.p99Ms, stats.p999Ms, stats.maxMs].map(formatMs),
    ]),
  );
  return renderTable(columns, rows);
}

/** Renders one line per system with its acknowledged, lost and phantom (wrongly present) writes. */
export function renderVerdicts(results: readonly SubjectResult[]): string[] {
  return results.map(({ subject, verdict, load, fillSeconds, keys }) => {
    const facts = [
      `${formatCount(keys)} keys filled in ${fillSeconds.toFixed(1)} s`,
      `${formatCount(verdict.acknowledgedWrites)} writes acknowledged, ${formatCount(verdict.lost)} lost`,
      `${formatCount(verdict.phantoms)} values never written`,
      `${formatCount(load.skipped)} calls never made`,
      `the load generator lagged by ${formatMs(load.ownDelayMaxMs)} at most`,
    ];
    return `${subject}: ${facts.join("; ")}`;
  });
}

/** Returns whether every call was made and succeeded, no read missed, and all keys hold the right value. */
export function isClean({ phases, verdict, load }: SubjectResult): boolean {
  const isQuiet = phases.every(({ stats }) => stats.failed === 0 && stats.missed === 0);
  return isQuiet && verdict.lost === 0 && verdict.phantoms === 0 && load.skipped === 0;
}
