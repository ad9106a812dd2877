// Measures the CPU cost of a call on this machine: starts three nodes, saturates them with calls, and reads
// their CPU time.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CacheError } from "../../base/errors.ts";
import { monotonicMs } from "../../io/clock.ts";
import { sleep } from "../../io/real-timers.ts";
import { LocalCluster } from "../../local/local-cluster.ts";
import { httpGet } from "../../local/node-http.ts";
import type { CallCosts } from "./capacity.ts";

const KEYS = 2_000;
const CALLERS = 64;
/** The warm-up and the measurement each end after this many calls or milliseconds, whichever is first. */
const WARM_UP = { calls: 30_000, ms: 10_000 } as const;
const MEASURED = { calls: 60_000, ms: 10_000 } as const;
/** Error codes that overloaded nodes cause. */
const BUSY: ReadonlySet<string> = new Set([
  "ERR_OVERLOADED",
  "ERR_TIMEOUT",
  "ERR_NO_QUORUM",
  "ERR_UNREACHABLE",
]);
/** Backoff after a call fails because the nodes are overloaded. */
const PAUSE_MS = 250;

interface MeasureOptions {
  readonly signal: AbortSignal;
  readonly onProgress: (line: string) => void;
}

/** Returns the nodes' CPU time per read and per write. Takes half a minute. */
export async function measureCosts(valueBytes: number, options: MeasureOptions): Promise<CallCosts> {
  const folder = await mkdtemp(join(tmpdir(), "ringhold-plan-"));
  const stateDirectory = join(folder, "state");
  // If the start fails, the folder is kept: the error names a log in it.
  const cluster = await LocalCluster.start({ stateDirectory, nodes: 3, basePort: 0, ...options });
  try {
    return await measureOn(cluster, valueBytes, options);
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
  const { connect } = await import("../../index.ts");
  const cache = await connect(cluster.url(), { timeout: 10_000 });
  try {
    const value = "x".repeat(valueBytes);
    onProgress("measuring writes, then reads");
    const write = (index: number) => cache.set(`plan:${index % KEYS}`, value, "1h");
    const writeMicros = await costOf(cluster, write, signal);
    const read = (index: number) => cache.get(`plan:${index % KEYS}`);
    return { writeMicros, readMicros: await costOf(cluster, read, signal) };
  } finally {
    await cache.close();
  }
}

async function costOf(
  cluster: LocalCluster,
  call: (index: number) => Promise<unknown>,
  signal: AbortSignal,
): Promise<number> {
  await callFor(WARM_UP, call, signal);
  const before = await processorSeconds(cluster);
  const calls = await callFor(MEASURED, call, signal);
  return (1e6 * ((await processorSeconds(cluster)) - before)) / calls;
}

/** Makes calls until `limit` is reached, and returns how many succeeded. Retries after overload errors. */
async function callFor(
  limit: { readonly calls: number; readonly ms: number },
  call: (index: number) => Promise<unknown>,
  signal: AbortSignal,
): Promise<number> {
  const endMs = monotonicMs() + limit.ms;
  let calls = 0;
  const caller = async (): Promise<void> => {
    while (calls < limit.calls && monotonicMs() < endMs) {
      signal.throwIfAborted();
      try {
        await call(calls);
        calls++;
      } catch (error) {
        if (!isBusy(error)) throw error;
        await sleep(PAUSE_MS, signal);
      }
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  if (calls === 0) throw new Error("This machine is too busy to measure anything: try again later");
  return calls;
}

function isBusy(error: unknown): boolean {
  return error instanceof CacheError && BUSY.has(error.code);
}

/** Returns the total CPU time of all nodes since they started. */
async function processorSeconds(cluster: LocalCluster): Promise<number> {
  const pages = await Promise.all(
    cluster
      .nodes()
      .map(({ address }) => httpGet(address, "/metrics", { ...cluster.http(), timeoutMs: 5_000 })),
  );
  const seconds = pages.map(({ body }) => Number(/^process_cpu_seconds_total (\S+)$/m.exec(body)?.[1]));
  return seconds.reduce((sum, each) => sum + each, 0);
}
