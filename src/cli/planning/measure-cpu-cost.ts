// Measures the CPU cost of a call on this machine: starts three nodes, loads them as an application would,
// from several client processes and with popular keys, and reads their CPU time.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodesCpuMicros } from "../../benchmarks/load/cpu-time.ts";
import { type ClientTask, fillKeys, measurePhases } from "../../benchmarks/load/fleet.ts";
import { describeFailures } from "../../benchmarks/load/measurement.ts";
import { sleep } from "../../io/time/real-timers.ts";
import { LocalCluster } from "../../local/local-cluster.ts";
import type { CallCosts } from "./capacity.ts";

/** Few callers make batches as small as an application's. A fixed rate would overload a slow machine. */
const LOAD = { processes: 4, outstanding: 16, zipf: 1, warmupMs: 10_000, measureMs: 5_000 } as const;
/** Large values get fewer keys, so that all fit in the nodes' default memory. */
const KEYS_MAX = 2_000;
const DATA_BYTES_MAX = 32 * 1024 ** 2;

interface MeasureOptions {
  readonly signal: AbortSignal;
  readonly onProgress: (line: string) => void;
}

/** Returns the nodes' CPU time per read and per write. Takes about 40 s. */
export async function measureCosts(valueBytes: number, options: MeasureOptions): Promise<CallCosts> {
  const folder = await mkdtemp(join(tmpdir(), "ringhold-plan-"));
  const stateDirectory = join(folder, "state");
  // If the start fails, the folder is kept: the error names a log in it.
  const cluster = await LocalCluster.start({ stateDirectory, nodes: 3, basePort: 0, ...options });
  try {
    // Ctrl-C also ends the client processes: report the interruption instead of their exit.
    return await measureOn(cluster, valueBytes, options).finally(() => options.signal.throwIfAborted());
  } finally {
    await cluster.stop();
    await rm(folder, { recursive: true, force: true });
  }
}

async function measureOn(
  cluster: LocalCluster,
  valueBytes: number,
  { signal, onProgress }: MeasureOptions,
): Promise<CallCosts> {
  const addresses = cluster.nodes().map(({ address }) => address);
  const keys = Math.min(KEYS_MAX, Math.ceil(DATA_BYTES_MAX / valueBytes));
  const taskOf = (operation: "get" | "set"): ClientTask => ({
    target: { client: "ringhold", addresses, timeoutMs: 5_000, ttlMs: 3_600_000 },
    work: { ...LOAD, operation, keys, valueBytes },
  });
  onProgress("measuring reads, then writes");
  await fillKeys(taskOf("set"));
  return {
    readMicros: await costOf(cluster, taskOf("get"), signal),
    writeMicros: await costOf(cluster, taskOf("set"), signal),
  };
}

async function costOf(cluster: LocalCluster, task: ClientTask, signal: AbortSignal): Promise<number> {
  const { measured } = await measurePhases(
    task,
    { warmup: () => sleep(LOAD.warmupMs, signal), measured: () => sleep(LOAD.measureMs, signal) },
    () => nodesCpuMicros(cluster.nodes()),
  );
  signal.throwIfAborted();
  if (measured.operationsPerSecond > 0) return measured.serverCpuMicros;
  throw new Error(
    `This machine is too busy to measure anything (${describeFailures(measured.failures) || "no answer"}): try again later`,
  );
}
