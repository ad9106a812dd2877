// Makes calls in a closed loop for some time, and measures their rate and processor time.

import { setImmediate as nextTurn } from "node:timers/promises";
import { cpuMicrosOf, ownCpuMicros } from "../../src/benchmarks/load/cpu-time.ts";

export interface Loop {
  readonly ms: number;
  readonly callers: number;
  /** The servers whose processor time is counted. */
  readonly pids: readonly number[];
  /** Makes one call. `index` counts the calls from 0. */
  make(index: number): Promise<unknown>;
}

export interface Turn {
  /** Successful calls a second. */
  readonly rate: number;
  /** Processor time per successful call, in this process and in all servers together. */
  readonly appMicros: number;
  readonly serverMicros: number;
  readonly failed: number;
}

/** Makes the calls, and resolves when the last is answered. */
export async function callBackToBack({ ms, callers, pids, make }: Loop): Promise<Turn> {
  const [serverMicros, appMicros, startMs] = [cpuMicrosOf(pids), ownCpuMicros(), performance.now()];
  let made = 0;
  let failed = 0;
  const runCaller = async (): Promise<void> => {
    while (performance.now() - startMs < ms) {
      try {
        await make(made++);
      } catch {
        failed++;
        // Calls that are rejected at once would block the event loop.
        await nextTurn();
      }
    }
  };
  await Promise.all(Array.from({ length: callers }, runCaller));
  const succeeded = made - failed;
  return {
    rate: (1_000 * succeeded) / (performance.now() - startMs),
    appMicros: (ownCpuMicros() - appMicros) / succeeded,
    serverMicros: (cpuMicrosOf(pids) - serverMicros) / succeeded,
    failed,
  };
}
