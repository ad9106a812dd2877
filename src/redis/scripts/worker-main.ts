// Entry point of the worker thread that runs Lua scripts, one job at a time. `script-runner.ts` starts it.

import { parentPort, workerData } from "node:worker_threads";
import { WorkerJobHandler } from "./worker-job-handler.ts";
import type { ScriptJob } from "./worker-messages.ts";

const host = new WorkerJobHandler(workerData as Int32Array);
parentPort?.on("message", (job: ScriptJob) => parentPort?.postMessage(host.take(job)));
