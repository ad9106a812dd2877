// One application process of the stampede benchmark. It reads from a slow data source through a cache, and
// records each time that it has to load from the source.

import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../src/base/hashing/prng.ts";
import { callAtRate } from "../../lib/call-at-rate.ts";

/** How the application uses its cache. */
export const WAYS = ["getOrSet", "getOrSet, near", "get and set", "bentocache"] as const;
export type Way = (typeof WAYS)[number];

export interface CallerTask {
  readonly way: Way;
  /** The addresses of the Ringhold nodes, or of one Redis server. */
  readonly addresses: readonly string[];
  readonly seed: number;
  /** The number of keys. They follow a Zipf distribution: the n-th is read 1/n as often as the first. */
  readonly keys: number;
  readonly ttlMs: number;
  readonly staleMs: number;
  /** How long the simulated data source takes to return a value. */
  readonly loadMs: number;
  /** The Unix time, in milliseconds, at which all caller processes begin their calls. */
  readonly startAt: number;
  readonly ms: number;
  /** Calls a second. */
  readonly rate: number;
  /** The period in which the simulated data source fails, in milliseconds after the start. */
  readonly downMs?: readonly [from: number, to: number];
}

export interface CallerResult {
  readonly calls: number;
  /** The time of each load from the data source, in milliseconds after the start. */
  readonly loadsAtMs: readonly number[];
  readonly failed: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /**
   * When the last stale value was read after the data source's outage, in milliseconds after the start; 0 if
   * never. The first read of each key after the outage is not counted, because it triggers the refresh.
   */
  readonly lastStaleMs: number;
}

export interface Loaded {
  readonly atMs: number;
}

export interface Reader {
  read(key: string, load: () => Promise<Loaded>): Promise<Loaded>;
  close(): Promise<unknown>;
}

export type OpenReader = (task: CallerTask) => Promise<Reader>;

async function run(task: CallerTask, open: OpenReader): Promise<CallerResult> {
  const { seed, keys, loadMs, startAt, downMs = [0, 0] } = task;
  const reader = await open(task);
  const prng = new Prng(seed);
  const loadsAtMs: number[] = [];
  const sinceStart = () => Date.now() - startAt;
  let lastStaleMs = 0;
  const asked = new Set<number>();
  const load = async (): Promise<Loaded> => {
    const atMs = sinceStart();
    loadsAtMs.push(atMs);
    await sleep(loadMs);
    if (atMs >= downMs[0] && atMs < downMs[1]) throw new Error("the source is down");
    return { atMs };
  };
  await sleep(Math.max(0, startAt - Date.now()));
  const { times, failed } = await callAtRate({
    ms: task.ms,
    rate: task.rate,
    async make() {
      // Approximates a Zipf distribution with exponent 1, by inverse transform sampling.
      const key = Math.floor(keys ** prng.float()) - 1;
      const { atMs } = await reader.read(`stampede:${key}`, load);
      if (sinceStart() < downMs[1]) return;
      if (asked.has(key) && atMs < downMs[1]) lastStaleMs = sinceStart();
      asked.add(key);
    },
  });
  await reader.close();
  return {
    calls: times.count,
    loadsAtMs,
    failed: Object.values(failed).reduce((sum, count) => sum + count, 0),
    p50Ms: times.percentileMs(50),
    p99Ms: times.percentileMs(99),
    maxMs: times.maxMs,
    lastStaleMs,
  };
}

/** Runs the task given as JSON in the first command-line argument, and sends the result to the parent. */
export async function runCaller(open: OpenReader): Promise<void> {
  const result = await run(JSON.parse(process.argv[2]!) as CallerTask, open);
  process.send?.(result, () => process.disconnect());
}
