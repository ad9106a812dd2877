// An open-loop load generator. Each call starts on schedule, even if earlier calls are unanswered, and is
// timed from its scheduled start. A server stall therefore shows in the latency of every call that was due
// during it (no coordinated omission).

import { setTimeout as sleep } from "node:timers/promises";
import { Histogram } from "../../src/base/histogram.ts";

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
  const startMs = performance.now();
  let open = 0;
  // Loop by call count, not by time, so that a stall near the end does not drop scheduled calls.
  for (let made = 0; made < (ms * rate) / 1_000 && signal?.aborted !== true; ) {
    const dueMs = startMs + (made * 1_000) / rate;
    if (dueMs > performance.now()) {
      await sleep(1);
      continue;
    }
    open++;
    void make(made++)
      .catch((error: { code?: string }) => {
        const code = error.code ?? String(error);
        failed[code] = (failed[code] ?? 0) + 1;
      })
      .finally(() => {
        open--;
        times.record(performance.now() - dueMs);
      });
  }
  while (open > 0) await sleep(5);
  return { times, failed };
}
