// Measures the goodput of several caller processes together: their rate of successful calls.

import type { Callers, Phase, PhaseReport } from "./callers.ts";

const CAPACITY_MS = 2_000;
/** The numbers of concurrent callers per process that are tried to find the cluster's capacity. */
const OUTSTANDING = [128, 512, 1_024, 2_048];

/** Returns the highest goodput of warm servers. `scale` multiplies the durations. */
export async function findCapacity(
  callers: readonly Callers[],
  { sets, scale = 1 }: { readonly sets: number; readonly scale?: number },
): Promise<number> {
  const ms = scale * CAPACITY_MS;
  // More concurrent callers improve batching up to a point, and then only queue. So try several levels, and
  // take the highest throughput as the capacity.
  let capacity = 0;
  for (const outstanding of OUTSTANDING) {
    const reports = await together(callers, { ms, callers: outstanding, sets });
    capacity = Math.max(capacity, (sum(reports, ({ succeeded }) => succeeded) * 1_000) / ms);
  }
  const loaded = await together(callers, { ms, rate: 2 * capacity, sets });
  return Math.max(capacity, (sum(loaded, ({ succeeded }) => succeeded) * 1_000) / ms);
}

/** Returns the successful calls a second of a phase of `ms`, or until its last success if that is later. */
export function goodputOf(reports: readonly PhaseReport[], ms: number): number {
  const lastEndMs = Math.max(ms, ...reports.map(({ lastSuccessMs }) => lastSuccessMs));
  return (1_000 * sum(reports, ({ succeeded }) => succeeded)) / lastEndMs;
}

/** Runs a load phase in all caller processes at once, and divides its call rate evenly among them. */
export async function together(callers: readonly Callers[], phase: Phase): Promise<readonly PhaseReport[]> {
  const share = phase.rate === undefined ? phase : { ...phase, rate: phase.rate / callers.length };
  return Promise.all(callers.map((each) => each.ask(share)));
}

export function sum(reports: readonly PhaseReport[], of: (report: PhaseReport) => number): number {
  return reports.reduce((total, report) => total + of(report), 0);
}

export function most(reports: readonly PhaseReport[], of: (report: PhaseReport) => number): number {
  return Math.max(...reports.map(of));
}
