// Compact number formatting for tables and charts.

import { formatBytes, formatSpan } from "../../base/text/units.ts";

const counts = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const NONE = "–";

export const formats = {
  count: (value: number): string => counts.format(value),
  /** Formats a rate. Values below 10 get one decimal place, so that a rare failure does not show as 0. */
  rate: (value: number): string => {
    if (value < 10) return String(Number(value.toFixed(1)));
    return value < 10_000 ? counts.format(value) : short.format(value);
  },
  share: (value: number | undefined): string =>
    value === undefined ? NONE : `${(100 * value).toFixed(value > 0.9995 || value === 0 ? 0 : 1)} %`,
  ms: (value: number | undefined): string => {
    if (value === undefined) return NONE;
    return value < 10 ? `${Number(value.toFixed(value < 1 ? 2 : 1))} ms` : `${counts.format(value)} ms`;
  },
  bytes: (value: number): string => formatBytes(Math.round(value)),
  duration: formatSpan,
  clock: (atMs: number): string => new Date(atMs).toLocaleTimeString("en-GB"),
};

/** Says why a request with this time limit failed. A browser's own words are "signal timed out". */
export function failureOf(error: unknown, limitMs: number): string {
  if (!(error instanceof Error)) return String(error);
  return error.name === "TimeoutError" ? `No answer within ${formats.duration(limitMs)}` : error.message;
}
