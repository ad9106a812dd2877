// A process that makes calls with one client, so that no client shares a heap or JIT state.

import { fileURLToPath } from "node:url";
import { serveParent, startChild } from "../../src/benchmarks/child.ts";
import type { Target, TargetSpec } from "../../src/benchmarks/load/client-interface.ts";
import { openTarget } from "../../src/benchmarks/load/clients.ts";
import { drive, type Load, type Pace } from "../../src/benchmarks/load/load-driver.ts";
import type { Sample } from "../../src/benchmarks/load/measurement.ts";
import { stopOnFailure } from "../../src/benchmarks/peers/start-servers.ts";
import { packageFolder } from "../../src/local/package-folder.ts";
import { prepareCalls, type Workload } from "./calls/workloads.ts";
import { LOADS, type LoadName } from "./loads.ts";
import { keepTo } from "./overload/cores.ts";

interface Task {
  readonly target: TargetSpec;
  /** The calls of a run that names no load. */
  readonly workload?: Workload;
  /** Whether the process runs on the cores that the servers do not use. */
  readonly areApart?: boolean;
}

export interface Caller extends AsyncDisposable {
  run(pace: Pace, name?: LoadName): Promise<Sample>;
  stop(): Promise<void>;
}

let target: Target;
let prepared: Load;

const METHODS = {
  async connect({ target: spec, workload, areApart }: Task): Promise<void> {
    if (areApart) keepTo("second");
    // Load the built package rather than the sources, because that is what applications run.
    target = await openTarget({ ...spec, checkout: packageFolder(), isStandalone: true });
    if (workload !== undefined) prepared = await prepareCalls(target, spec, workload);
  },
  run: (pace: Pace, name?: LoadName) =>
    drive({ ...(name === undefined ? prepared : LOADS[name](target)), ...pace }),
};

/** Resolves when the client has connected, and has written the keys that its workload reads. */
export async function startCaller(task: Task): Promise<Caller> {
  const child = startChild<typeof METHODS>(new URL(import.meta.url));
  const stop = (): Promise<void> => child.stop();
  await stopOnFailure(child, () => child.ask("connect", task));
  return { run: (pace, name) => child.ask("run", pace, name), stop, [Symbol.asyncDispose]: stop };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) serveParent(METHODS);
