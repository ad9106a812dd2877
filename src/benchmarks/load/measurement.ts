// The results of a load: what each client process counted in a period, and the figures for all of them.

import { Histogram, type HistogramData } from "../../base/structures/histogram.ts";
import { formatCount } from "../../base/text/text-table.ts";

/** Numbers of calls by operation and cause, such as `set ERR_TIMEOUT`. */
export type Failures = Readonly<Record<string, number>>;

/** What one client process counted in one period. */
export interface Sample {
  readonly elapsedMs: number;
  readonly cpuMicros: number;
  /** All calls that ended, and the operations of the successful ones. */
  readonly calls: number;
  readonly operations: number;
  /** The time from the start of the period until its last successful call. */
  readonly lastSuccessMs: number;
  readonly failures: Failures;
  readonly latencies: HistogramData;
}

/** The result of a measurement. A bulk call counts as one operation per key, and a failed call as none. */
export interface Measurement {
  readonly operationsPerSecond: number;
  /** Latency percentiles in ms. At a fixed call rate, latency is measured from each call's scheduled time. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
  /** Microseconds of CPU per operation. */
  readonly clientCpuMicros: number;
  readonly serverCpuMicros: number;
  /** Number of calls that failed or did not return the stored value: the sum of `failures`. */
  readonly wrong: number;
  readonly failures: Failures;
}

/** Combines the samples of one period, in which the servers used `serverMicros` of CPU time. */
export function summarize(samples: readonly Sample[], serverMicros = 0): Measurement {
  const total = (read: (sample: Sample) => number): number =>
    samples.reduce((sum, sample) => sum + read(sample), 0);
  const operations = total((sample) => sample.operations) || 1;
  const latencies = new Histogram();
  const failures: Record<string, number> = {};
  for (const sample of samples) {
    latencies.add(Histogram.from(sample.latencies));
    for (const [kind, count] of Object.entries(sample.failures))
      failures[kind] = (failures[kind] ?? 0) + count;
  }
  return {
    operationsPerSecond: total((sample) => (sample.operations * 1_000) / sample.elapsedMs),
    p50Ms: latencies.percentileMs(50),
    p99Ms: latencies.percentileMs(99),
    p999Ms: latencies.percentileMs(99.9),
    maxMs: latencies.maxMs,
    clientCpuMicros: total((sample) => sample.cpuMicros) / operations,
    serverCpuMicros: serverMicros / operations,
    wrong: Object.values(failures).reduce((sum, count) => sum + count, 0),
    failures,
  };
}

/** Lists the failures on one line, the most frequent first: `12 set ERR_TIMEOUT, 1 get ERR_TIMEOUT`. */
export function describeFailures(failures: Failures): string {
  return Object.entries(failures)
    .sort(([, a], [, b]) => b - a)
    .map(([kind, count]) => `${formatCount(count)} ${kind}`)
    .join(", ");
}
