// Prints the results of a micro-benchmark.

import type { Bench } from "tinybench";

/** Prints a line for each task. A millisecond of a sample is `perMs` of the `unit`. */
export function printPercentiles(
  bench: Bench,
  { unit, perMs, digits }: { unit: string; perMs: number; digits: number },
): void {
  const show = (ms: number): string => `${(ms * perMs).toFixed(digits).padStart(7)} ${unit}`;
  for (const { name, result } of bench.tasks) {
    if (!("latency" in result)) throw new Error(`Cannot report ${name}: it did not complete`);
    console.log(`${name.padEnd(32)} p50 ${show(result.latency.p50)}   p99 ${show(result.latency.p99)}`);
  }
}
