// Measures the goodput of several caller processes together: their rate of successful calls.

import type { Pace } from "../../../src/benchmarks/load/load-driver.ts";
import type { Sample } from "../../../src/benchmarks/load/measurement.ts";
import type { Caller } from "../caller.ts";

const CAPACITY_MS = 2_000;
export const OVERLOAD_MS = 5_000;
/** The numbers of concurrent callers per process that are tried to find the cluster's capacity. */
const OUTSTANDING = [128, 512, 1_024, 2_048];
/** A round is aborted if the goodput still rises after this many offers. */
const OFFERS_MAX = 8;

/** The outcome of offering twice the `capacity`. Both rates are successful calls a second. */
export interface Overload {
  readonly capacity: number;
  readonly goodput: number;
  readonly reports: readonly Sample[];
}

/**
 * Measures the capacity, and at once offers twice as much. A closed loop can underestimate the capacity. So a
 * higher goodput under the offer becomes the capacity, and twice that is offered. `scale` multiplies times.
 */
export async function offerTwiceCapacity(callers: readonly Caller[], scale: number): Promise<Overload> {
  const [probeMs, ms] = [scale * CAPACITY_MS, scale * OVERLOAD_MS];
  // More concurrent callers improve batching up to a point, and then only queue. So try several levels.
  let capacity = 0;
  for (const outstanding of OUTSTANDING) {
    const reports = await together(callers, { ms: probeMs, callers: outstanding });
    capacity = Math.max(capacity, goodputOf(reports, probeMs));
  }
  for (let offer = 0; offer < OFFERS_MAX; offer++) {
    const reports = await together(callers, { ms, rate: 2 * capacity });
    const goodput = goodputOf(reports, ms);
    if (goodput <= capacity) return { capacity, goodput, reports };
    console.log(`The capacity rises from ${Math.round(capacity)} to ${Math.round(goodput)} calls a second`);
    capacity = goodput;
  }
  throw new Error(`The capacity still rises after ${OFFERS_MAX} offers: use an idle machine`);
}

/** Returns the successful calls a second of a phase of `ms`, or until its last success if that is later. */
export function goodputOf(reports: readonly Sample[], ms: number): number {
  const lastEndMs = Math.max(ms, ...reports.map(({ lastSuccessMs }) => lastSuccessMs));
  return (1_000 * sum(reports, ({ operations }) => operations)) / lastEndMs;
}

/** Runs a load phase in all caller processes at once, and divides its call rate evenly among them. */
export async function together(callers: readonly Caller[], phase: Pace): Promise<readonly Sample[]> {
  const share = phase.rate === undefined ? phase : { ...phase, rate: phase.rate / callers.length };
  return Promise.all(callers.map((each) => each.run(share, "overload")));
}

export function sum(reports: readonly Sample[], of: (report: Sample) => number): number {
  return reports.reduce((total, report) => total + of(report), 0);
}
