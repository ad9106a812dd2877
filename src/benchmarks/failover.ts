// Failover benchmark: what do callers notice when a node is killed? Sends one SIGKILL under a steady load of
// sets and gets, on Ringhold and, if installed, on a Redis Cluster of 3 masters and 3 replicas.
//
// Baseline: ioredis on the Redis Cluster, at its default node timeout (15 s) and at a short one (2 s). Ideal:
// no failed call, and no call that takes longer than 250 ms. Calls follow a fixed schedule (open loop), and
// each is measured from its scheduled time.
//
// Run with `npm run bench -- failover` or `ringhold bench failover`. `--quick` skips the slow 15 s case.

import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Histogram } from "../base/structures/histogram.ts";
import { formatDuration } from "../base/text/units.ts";
import {
  parsePositive,
  parsePositiveInteger,
  parseReplicas,
  parseSecondsAsMs,
  parseSize,
  runBenchmark,
  tell,
} from "./arguments.ts";
import type { Target, TargetSpec } from "./load/client-interface.ts";
import { openTarget, whyClientUnavailable } from "./load/clients.ts";
import { findRedis, NO_REDIS } from "./peers/find-redis-server.ts";
import { type Servers, startRedisCluster, startRingholdNodes } from "./peers/start-servers.ts";
import { PacedLoad } from "./traffic/paced-load.ts";
import { FAILOVER_USAGE } from "./usage.ts";

/** Errors and latency of the calls that ended after the kill. */
export interface FailoverResult {
  readonly name: string;
  readonly calls: number;
  readonly failed: number;
  /** Time from the kill until the last failed or slow (over 250 ms) call ended; 0 if there was none. */
  readonly disturbedMs: number;
  readonly p50Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
  /** The calls that ended before the kill. */
  readonly warmUp: { readonly calls: number; readonly failed: number };
  /** Whether calls failed or were slow just before the kill. The other figures then say nothing about it. */
  readonly wasOverloaded: boolean;
}

/** A call that takes longer than this counts as affected by the failover. */
const UNDISTURBED_MS_MAX = 250;
/** A backlog ends slow or failed calls more often than this. */
const CALM_MS_MIN = 500;
/** Warm-up before the kill: new processes spend some seconds in JIT compilation. */
const WARM_UP_MS = 6_000;

/** The calls of a failover measurement. */
interface Traffic {
  readonly rate: number;
  /** The number of different keys. @default every set writes a new key */
  readonly keys?: number | undefined;
  /** @default 5 */
  readonly valueBytes?: number;
  /** @default 5000 */
  readonly timeoutMs?: number;
}

/** Kills server number `victim` while calls are running, and measures the calls for the next `watchMs` ms. */
export async function measureFailover(
  name: string,
  servers: Servers,
  options: Traffic & {
    readonly client: TargetSpec["client"];
    /** Whether ioredis connects to the first server only. @default false */
    readonly isStandalone?: boolean;
    readonly victim: number;
    /** @default 6000 */
    readonly warmUpMs?: number;
    readonly watchMs: number;
  },
): Promise<FailoverResult> {
  const { addresses, pids } = servers;
  const { client, isStandalone = false, timeoutMs = 5_000 } = options;
  const target = await openTarget({ client, isStandalone, addresses, pids, timeoutMs });
  const load = new Load(target, options);
  const paced = new PacedLoad(options, (dueMs, index) => load.call(index, dueMs));
  await sleep(options.warmUpMs ?? WARM_UP_MS);
  const killedMs = performance.now();
  load.killedMs = killedMs;
  const wasOverloaded = killedMs - load.lastTroubleMs < CALM_MS_MIN;
  process.kill(pids[options.victim]!, "SIGKILL");
  await sleep(options.watchMs);
  await paced.stop();
  await target.close();
  const { histogram, failed, lastTroubleMs, warmUp } = load;
  return {
    name,
    calls: histogram.count,
    failed,
    disturbedMs: Math.max(0, lastTroubleMs - killedMs),
    p50Ms: histogram.percentileMs(50),
    p999Ms: histogram.percentileMs(99.9),
    maxMs: histogram.maxMs,
    warmUp,
    wasOverloaded,
  };
}

/** Alternates between a set and a get of that key, and records the calls that end after the kill. */
class Load {
  readonly #target: Target;
  readonly #keys: number;
  readonly #value: string;
  readonly histogram = new Histogram();
  readonly warmUp = { calls: 0, failed: 0 };
  failed = 0;
  killedMs = Number.POSITIVE_INFINITY;
  lastTroubleMs = Number.NEGATIVE_INFINITY;

  constructor(target: Target, { keys = Number.POSITIVE_INFINITY, valueBytes = 5 }: Traffic) {
    this.#target = target;
    this.#keys = keys;
    this.#value = "x".repeat(valueBytes);
  }

  async call(number: number, dueMs: number): Promise<void> {
    const key = `failover:${(number >> 1) % this.#keys}`;
    let hasFailed = false;
    try {
      await (number % 2 === 0 ? this.#target.set(key, this.#value) : this.#target.get(key));
    } catch {
      hasFailed = true;
    }
    const endMs = performance.now();
    if (hasFailed || endMs - dueMs > UNDISTURBED_MS_MAX) this.lastTroubleMs = endMs;
    if (endMs < this.killedMs) {
      this.warmUp.calls++;
      if (hasFailed) this.warmUp.failed++;
      return;
    }
    this.histogram.record(endMs - dueMs);
    if (hasFailed) this.failed++;
  }
}

function report(result: FailoverResult): void {
  const facts = [
    `${result.failed} of ${result.calls} calls failed`,
    `disturbed for ${(result.disturbedMs / 1_000).toFixed(2)} s`,
    `p50 ${result.p50Ms.toFixed(1)} ms, p99.9 ${result.p999Ms.toFixed(0)} ms, longest ${result.maxMs.toFixed(0)} ms`,
    ...(result.wasOverloaded ? ["overloaded before the kill: lower --rate"] : []),
  ];
  process.stdout.write(`${result.name.padEnd(50)} ${facts.join("; ")}\n`);
}

interface Settings {
  readonly traffic: Traffic & { readonly timeoutMs: number };
  readonly replicas: number;
  readonly quick: boolean;
  readonly only: string;
}

function readSettings(args: readonly string[]): Settings | undefined {
  const options = {
    rate: { type: "string", default: "2000" },
    keys: { type: "string" },
    "value-bytes": { type: "string", default: "5" },
    replicas: { type: "string" },
    timeout: { type: "string", default: "5" },
    quick: { type: "boolean", default: false },
    only: { type: "string", default: "" },
    help: { type: "boolean", default: false },
  } as const;
  const { values } = parseArgs({ args: [...args], options });
  if (values.help) return undefined;
  const traffic = {
    rate: parsePositive("rate", values.rate),
    keys: values.keys === undefined ? undefined : parsePositiveInteger("keys", values.keys),
    valueBytes: parseSize("value-bytes", values["value-bytes"]),
    timeoutMs: Math.ceil(parseSecondsAsMs("timeout", values.timeout)),
  };
  if (!["", "ringhold", "redis"].includes(values.only))
    throw new Error(`--only must be ringhold or redis, received ${values.only}`);
  return { ...values, traffic, replicas: parseReplicas(values.replicas) };
}

/** Runs `ringhold bench failover`, and returns the exit code. */
export function runFailover(args: readonly string[]): Promise<number> {
  return runBenchmark({ help: FAILOVER_USAGE, read: readSettings, run: compare }, args);
}

async function compare({ traffic, replicas, quick, only }: Settings): Promise<void> {
  const program = only === "ringhold" ? undefined : findRedis();
  const obstacle = program === undefined ? NO_REDIS : whyClientUnavailable("ioredis");
  if (only === "" && obstacle !== undefined) tell(`Redis Cluster will be skipped: ${obstacle}`);
  tell(`A call counts as failed after ${formatDuration(traffic.timeoutMs)} (--timeout).`);
  if (only !== "redis") {
    const ringhold = await startRingholdNodes(3, ["--replicas", `${replicas}`]);
    try {
      const options = { client: "ringhold", victim: 1, ...traffic, watchMs: 8_000 } as const;
      report(await measureFailover("ringhold, 3 nodes", ringhold, options));
    } finally {
      await ringhold.stop();
    }
  }
  if (only === "ringhold") return;
  if (program === undefined || obstacle !== undefined) {
    process.stdout.write(`skipped: ${obstacle}\n`);
    return;
  }
  for (const nodeTimeoutMs of quick ? [2_000] : [2_000, 15_000]) {
    const redis = await startRedisCluster(1, ["--cluster-node-timeout", `${nodeTimeoutMs}`]);
    try {
      const options = { client: "ioredis", victim: 0, ...traffic, watchMs: nodeTimeoutMs + 10_000 } as const;
      report(
        await measureFailover(
          `ioredis, ${program.title}, 3 + 3, node timeout ${nodeTimeoutMs / 1_000} s`,
          redis,
          options,
        ),
      );
    } finally {
      await redis.stop();
    }
  }
}
