// Judges whether the machine carries the load before any node is added or removed. If it does not, the
// benchmark measures queues, and says little about rebalancing. Pure.

import { formatMs } from "../traffic/report.ts";
import type { SpanStats } from "./timeline.ts";

/** On loopback, only waiting for a processor makes calls this slow. */
const P50_MS_MAX = 10;
const P99_MS_MAX = 100;
/** Calls that are unanswered have no latency yet. The load may be this far behind its schedule. */
const BACKLOG_SECONDS_MAX = 0.25;

/** Returns a warning if the quiet period with these statistics shows a saturated machine. */
export function saturationWarning(
  { calls, failed, p50Ms, p99Ms }: SpanStats,
  { rate, quietMs }: { readonly rate: number; readonly quietMs: number },
): string | undefined {
  const due = Math.floor((rate * quietMs) / 1000);
  const isBehind = failed > 0 || due - calls > Math.ceil(rate * BACKLOG_SECONDS_MAX);
  if (!isBehind && p50Ms <= P50_MS_MAX && p99Ms <= P99_MS_MAX) return undefined;
  const evidence = isBehind
    ? `${calls - failed} of ${Math.max(due, calls)} calls succeeded in time`
    : `p50 ${formatMs(p50Ms)}, p99 ${formatMs(p99Ms)}`;
  return `the machine is saturated before any change (${evidence}), so the figures do not show the cost of rebalancing: lower --rate, or stop other programs`;
}
