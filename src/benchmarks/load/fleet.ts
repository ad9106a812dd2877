// Runs a workload on its client processes. They start calling together, and their results are combined for
// each phase, such as the warm-up. A call belongs to the phase in which it ends.

import { setTimeout as sleep } from "node:timers/promises";
import { ClientProcess, type ClientTask } from "./client-process.ts";
import { cpuMicrosOf } from "./cpu-time.ts";
import { type Measurement, summarize } from "./measurement.ts";

/** Writes every key once, from a process of its own. */
export async function fillKeys(task: ClientTask): Promise<void> {
  const client = new ClientProcess(task);
  try {
    await client.ready;
    await client.ask("fill");
  } finally {
    await client.kill();
  }
}

/** Runs the workload's warm-up and measured time. {@link fillKeys} must have written the keys first. */
export function measureWork(task: ClientTask): Promise<Record<"warmup" | "measurement", Measurement>> {
  const { warmupMs, measureMs } = task.work;
  return measurePhases(task, { warmup: () => sleep(warmupMs), measurement: () => sleep(measureMs) });
}

/**
 * Keeps up the load through the phases, in their order. Each lasts until its function resolves.
 *
 * @param serverMicros Reads the CPU time that the servers have used so far.
 * @throws {Error} with the stderr output of a client process that fails
 */
export async function measurePhases<Phase extends string>(
  task: ClientTask,
  phases: Readonly<Record<Phase, () => Promise<unknown>>>,
  serverMicros: () => number | Promise<number> = () => cpuMicrosOf(task.target.pids),
): Promise<Record<Phase, Measurement>> {
  const clients = Array.from(
    { length: task.work.processes ?? 1 },
    (_, index) => new ClientProcess(task, index),
  );
  const names = Object.keys(phases) as Phase[];
  const results = {} as Record<Phase, Measurement>;
  try {
    await Promise.all(clients.map((client) => client.ready));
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
    await Promise.all(clients.map((client) => client.kill()));
  }
}
