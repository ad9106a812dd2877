// Benchmark client process: connects to the cache under test, then fills the cache or measures one workload.
// Each measurement has its own process, so that no client inherits another's heap or JIT state.

import { fork } from "node:child_process";
import { commandFile } from "../../local/node-process.ts";
import type { TargetSpec } from "./client-interface.ts";
import { openTarget } from "./clients.ts";
import { fill, type Measurement, measure, type Work } from "./workload.ts";

/** The task of a client process. With `isFill` it writes the keys instead of measuring. */
export interface ClientTask {
  readonly target: TargetSpec;
  readonly work: Work;
  readonly isFill?: boolean;
}

/** A client process is killed when it exceeds its planned duration by this much. */
const OVERRUN_MS_MAX = 60_000;

/** Returns how long a client process may run. */
export function clientMsMax({ warmupMs, measureMs }: Work): number {
  return warmupMs + measureMs + OVERRUN_MS_MAX;
}

/** Runs the task in a child process. @throws {Error} with the child's stderr output if it fails */
export function runInChildProcess(task: ClientTask): Promise<Measurement> {
  const child = fork(commandFile(), ["bench", "client", JSON.stringify(task)], {
    stdio: ["ignore", "inherit", "pipe", "ipc"],
    execArgv: [],
  });
  let errors = "";
  child.stderr?.on("data", (chunk) => {
    errors = (errors + String(chunk)).slice(-4_000);
  });
  const timer = setTimeout(() => child.kill("SIGKILL"), clientMsMax(task.work));
  return new Promise((resolve, reject) => {
    let result: Measurement | undefined;
    child.on("message", (message) => {
      result = message as Measurement;
    });
    child.on("close", (code) => {
      clearTimeout(timer);
      if (result !== undefined) resolve(result);
      else
        reject(
          new Error(
            `The benchmark's client process exited with code ${code}: ${errors.trim() || "no output"}`,
          ),
        );
    });
  });
}

/**
 * Entry point of `ringhold bench client TASK`, which {@link runInChildProcess} starts. Exits when its parent
 * does.
 */
export async function runClient(task: string): Promise<void> {
  if (process.send === undefined)
    throw new Error("`ringhold bench client` is internal: only a benchmark can start it");
  // Exit when the parent process disconnects: it has the result, or has died. Otherwise a cache client that
  // keeps dialling unreachable servers would keep this process alive.
  process.once("disconnect", () => process.exit());
  // The parent may have died while this process was loading.
  if (!process.connected) process.exit();
  await run(JSON.parse(task) as ClientTask);
}

async function run({ target: spec, work, isFill }: ClientTask): Promise<void> {
  const target = await openTarget(spec);
  if (spec.client === "null" || isFill === true) await fill(target, work);
  const result = isFill === true ? {} : await measure(target, work, spec.pids);
  await target.close();
  process.send?.(result, () => process.disconnect());
}
