// Records every benchmark call with its scheduled time, in about 20 bytes. Statistics can then be computed
// for any time span, such as the addition of a node, or one point of the latency chart.

import type { CallEnd, CallOutcome } from "../traffic/load-generator.ts";

/** Call statistics for a time span. Latencies are in milliseconds from each call's scheduled time. */
export interface SpanStats {
  readonly calls: number;
  readonly failed: number;
  /** `missed` counts reads that did not find an existing key; `stale` counts reads of an outdated value. */
  readonly missed: number;
  readonly stale: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
}

/** Call statistics for one time interval, which is one point of the latency chart. */
export interface Bucket extends SpanStats {
  /** Start of the bucket, in seconds since the start of the chart. */
  readonly atSeconds: number;
}

export class Timeline {
  readonly #dueMs: number[] = [];
  readonly #tookMs: number[] = [];
  readonly #outcomes: CallOutcome[] = [];

  /** Records a completed call. Calls arrive in completion order, not in scheduled order. */
  readonly add = ({ dueMs, tookMs, outcome }: CallEnd): void => {
    this.#dueMs.push(dueMs);
    this.#tookMs.push(tookMs);
    this.#outcomes.push(outcome);
  };

  /** Returns statistics for the calls scheduled from `fromMs` (inclusive) to `toMs` (exclusive). */
  span(fromMs: number, toMs: number): SpanStats {
    return this.buckets(fromMs, toMs, toMs - fromMs)[0] ?? this.#statsOf([]);
  }

  /** Returns statistics for each `bucketMs` interval of the time span; zeros for an empty bucket. */
  buckets(fromMs: number, toMs: number, bucketMs: number): Bucket[] {
    const calls = Array.from({ length: Math.ceil((toMs - fromMs) / bucketMs) }, (): number[] => []);
    for (const [index, dueMs] of this.#dueMs.entries())
      calls[Math.floor((dueMs - fromMs) / bucketMs)]?.push(index);
    return calls.map((indexes, bucket) => ({
      atSeconds: (bucket * bucketMs) / 1000,
      ...this.#statsOf(indexes),
    }));
  }

  #statsOf(indexes: readonly number[]): SpanStats {
    const counts: Record<CallOutcome, number> = { ok: 0, failed: 0, missed: 0, stale: 0 };
    for (const index of indexes) counts[this.#outcomes[index]!]++;
    const took = indexes.map((index) => this.#tookMs[index]!).sort((a, b) => a - b);
    return {
      calls: took.length,
      ...{ failed: counts.failed, missed: counts.missed, stale: counts.stale },
      ...{ p50Ms: percentile(took, 50), p99Ms: percentile(took, 99), p999Ms: percentile(took, 99.9) },
      maxMs: took.at(-1) ?? 0,
    };
  }
}

/** Returns the nearest-rank percentile of sorted values, or 0 if there are none. */
export function percentile(ascending: readonly number[], percent: number): number {
  const rank = Math.max(1, Math.ceil((percent / 100) * ascending.length - 1e-9));
  return ascending[rank - 1] ?? 0;
}
