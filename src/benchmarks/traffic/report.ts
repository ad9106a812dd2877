// Formats the load generator's results as rows of a report. Pure.

import { formatCount, formatPercent } from "../../base/text/text-table.ts";
import { formatDuration } from "../../base/text/units.ts";
import type { LoadResult, Verdict } from "./load-generator.ts";
import type { MovedKeys } from "./moved-keys.ts";

export type ReportRow = readonly [label: string, value: string];

/** Returns the rows for calls, failures, lost writes, latency and the longest stall. */
export function loadReportRows(result: LoadResult, verdict: Verdict): ReportRow[] {
  const kinds = Object.entries(result.callsByKind)
    .map(([kind, count]) => `${formatCount(count)} ${kind}`)
    .join(", ");
  const codes = Object.entries(result.failedByCode)
    .map(([code, count]) => `${code} ${formatCount(count)}`)
    .join(", ");
  return [
    ["calls", `${formatCount(result.calls)} (${kinds})`],
    ["failed calls", codes === "" ? "0" : `${formatCount(result.failed)} (${codes})`],
    [
      "acknowledged writes",
      `${formatCount(verdict.acknowledgedWrites)}, on ${formatCount(verdict.keysChecked)} keys`,
    ],
    ["acknowledged writes lost", formatCount(verdict.lost)],
    ...(verdict.phantoms === 0 ? [] : [["values never written", formatCount(verdict.phantoms)] as const]),
    ...(result.staleReads === 0 ? [] : [["stale reads", formatCount(result.staleReads)] as const]),
    ...(result.skipped === 0 ? [] : [["calls never made", formatCount(result.skipped)] as const]),
    ["p50 / p99 / p99.9", [result.p50Ms, result.p99Ms, result.p999Ms].map(formatMs).join(" / ")],
    ["longest stall of any caller", formatMs(result.silenceMaxMs)],
  ];
}

/** Returns the report row for the share of keys that a join moved, such as `16.9 % (ideal 16.7 %)`. */
export function movedKeysRow({ moved, ideal }: MovedKeys): ReportRow {
  return ["keys moved by the new node", `${formatPercent(moved)} (ideal ${formatPercent(ideal)})`];
}

/** Formats a latency with two or three significant digits. */
export function formatMs(ms: number): string {
  if (ms >= 1000) return formatDuration(ms);
  return `${ms < 10 ? ms.toFixed(2) : ms.toFixed(ms < 100 ? 1 : 0)} ms`;
}
