// Entry point of the worker thread that runs Lua jobs in turn. `scripts/script-runner.ts` starts it.

import { parentPort, workerData } from "node:worker_threads";
import { fastMonotonicMs } from "../../io/time/clock.ts";
import type { ScriptJob, ScriptResult } from "../scripts/worker-messages.ts";
import { WorkerJobHandler } from "./worker-job-handler.ts";

/** Results wait this long for the rest of their batch, so that a later script is not charged for them. */
const HELD_MS_MAX = 2;

const host = new WorkerJobHandler(workerData as Int32Array);
parentPort?.on("message", (jobs: readonly ScriptJob[]) => {
  const results: ScriptResult[] = [];
  let sinceMs = fastMonotonicMs();
  for (const job of jobs) {
    results.push(host.take(job));
    if (job !== jobs.at(-1) && fastMonotonicMs() - sinceMs < HELD_MS_MAX) continue;
    parentPort?.postMessage(results.splice(0));
    sinceMs = fastMonotonicMs();
  }
});
