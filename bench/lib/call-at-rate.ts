// Makes calls at a fixed rate for some time, and collects their latencies and failures.

import { Histogram } from "../../src/base/structures/histogram.ts";
import { PacedLoad } from "../../src/benchmarks/traffic/paced-load.ts";

/** The call to make, its rate, and the duration of the load. */
export interface Calls {
  readonly ms: number;
  /** Calls a second. */
  readonly rate: number;
  /** Ends the load before `ms` has passed. */
  readonly signal?: AbortSignal;
  /** Makes one call. `index` counts the calls from 0. */
  make(index: number): Promise<unknown>;
}

/** The latencies and failures of a run of calls. */
export interface CallsMade {
  readonly times: Histogram;
  /** The number of failed calls, by error code. */
  readonly failed: Readonly<Record<string, number>>;
}

/** Makes the calls, and resolves when the last is answered. */
export async function callAtRate({ ms, rate, make, signal }: Calls): Promise<CallsMade> {
  const times = new Histogram();
  const failed: Record<string, number> = {};
  // A count, unlike a deadline, drops no scheduled call after a stall near the end.
  const load = new PacedLoad({ rate, count: (ms * rate) / 1_000, signal }, async (dueMs, index) => {
    await make(index).catch((error: { code?: string }) => {
      const code = error.code ?? String(error);
      failed[code] = (failed[code] ?? 0) + 1;
    });
    times.record(performance.now() - dueMs);
  });
  await load.ended;
  return { times, failed };
}
