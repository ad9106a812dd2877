// This node's traffic over the last 15 minutes: a sample every few seconds, dropping the oldest.

import type { TrafficStatus } from "../../core/status.ts";
import { metricsOf, sumOfTime } from "../../dashboard/metrics.ts";
import { SAMPLE_MS, SAMPLES_MAX, type Sample } from "../../dashboard/node-and-cluster-reports.ts";
import { BUCKETS_MS, type RequestTotals } from "../observability/request-metrics.ts";

/** How many of the latest traffic samples are averaged for the rates in the node's status. */
const RECENT = 4;

/** The current values of the node's counters and gauges. */
export interface Readings {
  readonly totals: RequestTotals;
  readonly evictionsTotal: number;
  readonly bytes: number;
  readonly bytesMax: number;
  readonly clients: number;
  readonly redisClients?: number;
  /** The maximum event loop lag since the previous sample. */
  readonly lateMs: number;
}

export class Samples {
  #samples: Sample[] = [];
  #last: { readonly atMs: number; readonly readings: Readings } | undefined;

  isDue(atMs: number): boolean {
    const step = (ms: number) => Math.floor(ms / SAMPLE_MS);
    return this.#last === undefined || step(atMs) > step(this.#last.atMs);
  }

  add(atMs: number, readings: Readings): void {
    const before = this.#last;
    this.#last = { atMs, readings };
    if (before === undefined) return;
    const { totals, evictionsTotal, bytes, bytesMax, clients, redisClients = 0, lateMs } = readings;
    const old = before.readings.totals;
    this.#samples.push({
      ...{ atMs, ms: atMs - before.atMs, bytes, bytesMax, clients, lateMs },
      ...(redisClients > 0 && { redisClients }),
      calls: totals.calls - old.calls,
      errors: totals.errors - old.errors,
      hits: totals.hits - old.hits,
      misses: totals.misses - old.misses,
      evictions: evictionsTotal - before.readings.evictionsTotal,
      times: totals.times.map((count, index) => count - (old.times[index] ?? 0)),
    });
    if (this.#samples.length > SAMPLES_MAX) this.#samples.shift();
  }

  /** The samples that ended after the Unix time `ms`. */
  since(ms: number): readonly Sample[] {
    return this.#samples.filter(({ atMs }) => atMs > ms);
  }

  get traffic(): TrafficStatus {
    const recent = sumOfTime(this.#samples.slice(-RECENT));
    if (recent === undefined) return { callsPerSecond: 0 };
    const { callsPerSecond, hitRatio, p50Ms, p99Ms } = metricsOf(recent, BUCKETS_MS);
    return {
      callsPerSecond,
      ...(hitRatio === undefined ? {} : { hitRatio }),
      ...(p50Ms === undefined || p99Ms === undefined ? {} : { p50Ms, p99Ms }),
    };
  }
}
