// Runs a workload on its client processes. They start calling together, and their results are combined for
// each phase, such as the warm-up. Each measurement has new processes, so that no client inherits another's
// heap or JIT state.

import { type Child, serveParent, startCommandChild } from "../child.ts";
import type { TargetSpec } from "./client-interface.ts";
import { openTarget } from "./clients.ts";
import { type Load, LoadDriver } from "./load-driver.ts";
import { type Measurement, type Sample, summarize } from "./measurement.ts";
import { fill, loadOf, type Work } from "./workload.ts";

/** A workload, and the cache to run it on. */
export interface ClientTask {
  readonly target: TargetSpec;
  readonly work: Work;
}

/** The methods of a client process. It either fills the cache, or takes the others in this order. */
type Client = {
  fill(task: ClientTask): Promise<void>;
  connect(task: ClientTask, index: number): Promise<void>;
  start(): void;
  sample(): Sample;
  stop(): Promise<Sample>;
};

/** A client process is killed when it exceeds its planned duration by this much. */
const OVERRUN_MS_MAX = 60_000;

/** Returns how long a client process may run. */
export function clientMsMax({ warmupMs, measureMs }: Work): number {
  return Math.ceil(warmupMs + measureMs + OVERRUN_MS_MAX);
}

/** Writes every key once, from a process of its own. */
export async function fillKeys(task: ClientTask): Promise<void> {
  await using client = startClient(task);
  await client.ask("fill", task);
}

/**
 * Keeps up the load through the phases, in their order. Each lasts until its function resolves.
 * {@link fillKeys} must have written the keys first.
 *
 * @param serverMicros Reads the CPU time that the servers have used so far.
 */
export async function measurePhases<Phase extends string>(
  task: ClientTask,
  phases: Readonly<Record<Phase, () => Promise<unknown>>>,
  serverMicros: () => number | Promise<number>,
): Promise<Record<Phase, Measurement>> {
  const clients = Array.from({ length: task.work.processes ?? 1 }, () => startClient(task));
  const names = Object.keys(phases) as Phase[];
  const results = {} as Record<Phase, Measurement>;
  try {
    await Promise.all(clients.map((client, index) => client.ask("connect", task, index)));
    let startMicros = await serverMicros();
    await Promise.all(clients.map((client) => client.ask("start")));
    for (const name of names) {
      await phases[name]();
      const endMicros = await serverMicros();
      const command = name === names.at(-1) ? "stop" : "sample";
      const samples = await Promise.all(clients.map((client) => client.ask(command)));
      results[name] = summarize(samples, endMicros - startMicros);
      startMicros = endMicros;
    }
    return results;
  } finally {
    await Promise.all(clients.map((client) => client.stop()));
  }
}

function startClient({ work }: ClientTask): Child<Client> {
  return startCommandChild("client", clientMsMax(work));
}

/** The entry point of a client process. */
export function serveClient(): void {
  let load: Load;
  let driver: LoadDriver;
  serveParent({
    fill: async ({ target, work }) => fill(await openTarget(target), work),
    async connect({ target: spec, work }, index) {
      const target = await openTarget(spec);
      if (spec.client === "null") await fill(target, work);
      load = loadOf(target, work, index);
    },
    start() {
      driver = new LoadDriver(load);
    },
    sample: () => driver.sample(),
    stop: () => driver.stop(),
  } satisfies Client);
}
