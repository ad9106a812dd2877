// Derives the dashboard's metrics from samples: calls per second, hit ratio, percentiles. Pure.

import type { Sample } from "./node-and-cluster-reports.ts";

/** Metrics of one sample. A ratio or percentile is `undefined` if there were no calls to compute it from. */
export interface SampleMetrics {
  readonly callsPerSecond: number;
  readonly errorsPerSecond: number;
  readonly evictionsPerSecond: number;
  readonly hitRatio: number | undefined;
  readonly p50Ms: number | undefined;
  readonly p99Ms: number | undefined;
  readonly bytes: number;
  readonly bytesMax: number;
  readonly clients: number;
  readonly lateMs: number;
}

/** Merges simultaneous samples of several nodes into one. */
export function sumOfNodes(samples: readonly Sample[]): Sample {
  const sum = (pick: (sample: Sample) => number) => samples.reduce((total, each) => total + pick(each), 0);
  const most = (pick: (sample: Sample) => number) =>
    samples.reduce((high, each) => Math.max(high, pick(each)), 0);
  return {
    atMs: most(({ atMs }) => atMs),
    ms: most(({ ms }) => ms),
    calls: sum(({ calls }) => calls),
    errors: sum(({ errors }) => errors),
    hits: sum(({ hits }) => hits),
    misses: sum(({ misses }) => misses),
    evictions: sum(({ evictions }) => evictions),
    bytes: sum(({ bytes }) => bytes),
    bytesMax: sum(({ bytesMax }) => bytesMax),
    // A Ringhold client connects to every node, and a Redis connection goes to one.
    clients:
      most(({ clients, redisClients = 0 }) => clients - redisClients) +
      sum(({ redisClients = 0 }) => redisClients),
    lateMs: most(({ lateMs }) => lateMs),
    times: sumByBucket(samples.map(({ times }) => times)),
  };
}

export function metricsOf(sample: Sample, boundsMs: readonly number[]): SampleMetrics {
  const { ms, calls, errors, evictions, hits, misses, times } = sample;
  const seconds = Math.max(1, ms) / 1000;
  const { bytes, bytesMax, clients, lateMs } = sample;
  return {
    callsPerSecond: calls / seconds,
    errorsPerSecond: errors / seconds,
    evictionsPerSecond: evictions / seconds,
    hitRatio: hits + misses === 0 ? undefined : hits / (hits + misses),
    p50Ms: quantile(times, boundsMs, 0.5),
    p99Ms: quantile(times, boundsMs, 0.99),
    ...{ bytes, bytesMax, clients, lateMs },
  };
}

/** Merges consecutive samples of one node into one that spans them all. */
export function sumOfTime(samples: readonly Sample[]): Sample | undefined {
  const last = samples.at(-1);
  if (last === undefined) return undefined;
  const ms = samples.reduce((total, sample) => total + sample.ms, 0);
  const { bytes, bytesMax, clients } = last;
  return { ...sumOfNodes(samples), ms, bytes, bytesMax, clients };
}

/**
 * Returns a latency quantile in milliseconds (`part` is 0.99 for p99), interpolated within its histogram
 * bucket. The last bucket has no upper bound, so its lower bound is returned.
 */
export function quantile(
  times: readonly number[],
  boundsMs: readonly number[],
  part: number,
): number | undefined {
  const calls = times.reduce((total, count) => total + count, 0);
  if (calls === 0) return undefined;
  const wanted = part * calls;
  let before = 0;
  for (const [index, count] of times.entries()) {
    const lowMs = boundsMs[index - 1] ?? 0;
    const highMs = boundsMs[index] ?? lowMs;
    if (count > 0 && before + count >= wanted) return lowMs + ((highMs - lowMs) * (wanted - before)) / count;
    before += count;
  }
  return boundsMs.at(-1);
}

function sumByBucket(lists: readonly (readonly number[])[]): readonly number[] {
  const length = lists.reduce((longest, list) => Math.max(longest, list.length), 0);
  return Array.from({ length }, (_, index) => lists.reduce((sum, list) => sum + (list[index] ?? 0), 0));
}
