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
export interface Bucket {
  /** Start of the bucket, in seconds since the start of the chart. */
  readonly atSeconds: number;
  readonly calls: number;
  readonly failed: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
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
    const took: number[] = [];
    const counts: Record<CallOutcome, number> = { ok: 0, failed: 0, missed: 0, stale: 0 };
    for (let index = 0; index < this.#dueMs.length; index++) {
      const dueMs = this.#dueMs[index]!;
      if (dueMs < fromMs || dueMs >= toMs) continue;
      took.push(this.#tookMs[index]!);
      counts[this.#outcomes[index]!]++;
    }
    took.sort((a, b) => a - b);
    return {
      calls: took.length,
      ...{ failed: counts.failed, missed: counts.missed, stale: counts.stale },
      ...{ p50Ms: percentile(took, 50), p99Ms: percentile(took, 99), p999Ms: percentile(took, 99.9) },
      maxMs: took.at(-1) ?? 0,
    };
  }

  /** Returns statistics for each `bucketMs` interval of the time span; zeros for an empty bucket. */
  buckets(fromMs: number, toMs: number, bucketMs: number): Bucket[] {
    const count = Math.max(0, Math.ceil((toMs - fromMs) / bucketMs));
    const took: number[][] = Array.from({ length: count }, () => []);
    const failed = new Array<number>(count).fill(0);
    for (let index = 0; index < this.#dueMs.length; index++) {
      const bucket = Math.floor((this.#dueMs[index]! - fromMs) / bucketMs);
      if (bucket < 0 || bucket >= count) continue;
      took[bucket]!.push(this.#tookMs[index]!);
      if (this.#outcomes[index] === "failed") failed[bucket]! += 1;
    }
    return took.map((times, bucket) => {
      times.sort((a, b) => a - b);
      return {
        atSeconds: (bucket * bucketMs) / 1000,
        calls: times.length,
        failed: failed[bucket]!,
        p50Ms: percentile(times, 50),
        p99Ms: percentile(times, 99),
        maxMs: times.at(-1) ?? 0,
      };
    });
  }
}

/** Returns the nearest-rank percentile of sorted values, or 0 if there are none. */
export function percentile(ascending: readonly number[], percent: number): number {
  const rank = Math.max(1, Math.ceil((percent / 100) * ascending.length - 1e-9));
  return ascending[rank - 1] ?? 0;
}
