// One process of the application in `../stampede.ts`: callers that read through a cache from a slow source,
// and count how often they had to ask it.

import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../src/base/prng.ts";
import { callAtRate } from "../../lib/call-at-rate.ts";

/** How the application uses its cache. */
export const WAYS = ["getOrSet", "getOrSet, near", "get and set", "bentocache"] as const;
export type Way = (typeof WAYS)[number];

export interface CallerTask {
  readonly way: Way;
  /** Ringhold nodes, or one Redis server. */
  readonly addresses: readonly string[];
  readonly seed: number;
  /** Keys are drawn by Zipf's law: the n-th is asked for 1/n as often as the first. */
  readonly keys: number;
  readonly ttlMs: number;
  readonly staleMs: number;
  /** What the source takes for an answer. */
  readonly loadMs: number;
  /** When calls begin, in wall time: all processes at once. */
  readonly startAt: number;
  readonly ms: number;
  /** Calls a second. */
  readonly rate: number;
  /** The source fails between these instants after the start. */
  readonly downMs?: readonly [from: number, to: number];
}

export interface CallerResult {
  readonly calls: number;
  /** When the source was asked, after the start, in ms. */
  readonly loadsAtMs: readonly number[];
  readonly failed: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /**
   * When the last answer came that was loaded before the source came back, for a key that the process had
   * asked for since; after the start, 0 for never.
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
      // The inverse of Zipf's distribution with exponent 1, near enough.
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

/** Carries out the task in the process's first argument. */
export async function runCaller(open: OpenReader): Promise<void> {
  const result = await run(JSON.parse(process.argv[2]!) as CallerTask, open);
  process.send?.(result, () => process.disconnect());
}
