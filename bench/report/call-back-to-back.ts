// Makes calls in a closed loop for some time, and measures their rate and processor time.

import { setImmediate as nextTurn } from "node:timers/promises";
import { cpuMicrosOf, ownCpuMicros } from "../../src/benchmarks/load/cpu-time.ts";
import type { Load, Turn } from "./comparison.ts";

export interface Loop extends Load {
  /** The servers whose processor time is counted. */
  readonly pids: readonly number[];
  /** The application's process. @default this one */
  readonly appPid?: number;
  make(): Promise<unknown>;
}

/** Makes the calls, and resolves when the last is answered. */
export async function callBackToBack({ ms, callers, pids, appPid, make }: Loop): Promise<Turn> {
  const appClock = appPid === undefined ? ownCpuMicros : (): number => cpuMicrosOf([appPid]);
  const [serverMicros, appMicros, startMs] = [cpuMicrosOf(pids), appClock(), performance.now()];
  let made = 0;
  let failed = 0;
  const runCaller = async (): Promise<void> => {
    while (performance.now() - startMs < ms) {
      try {
        made++;
        await make();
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
    appMicros: (appClock() - appMicros) / succeeded,
    serverMicros: (cpuMicrosOf(pids) - serverMicros) / succeeded,
    failed,
  };
}
