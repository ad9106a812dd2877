// Failover benchmark: what do callers notice when a node is killed? Sends one SIGKILL under a steady load of
// sets and gets, on Ringhold and, if installed, on a Redis Cluster of 3 masters and 3 replicas.
//
// Baseline: ioredis on the Redis Cluster, at its default node timeout (15 s) and at a short one (2 s). Ideal:
// no failed call, and no call that takes longer than 250 ms. Calls follow a fixed schedule (open loop), and
// each is measured from its scheduled time.
//
// Run with `npm run bench -- failover` or `ringhold bench failover`. `--quick` skips the slow 15 s case.

import { setTimeout as sleep } from "node:timers/promises";
import { formatDuration } from "../base/text/units.ts";
import type { TargetSpec } from "./load/client-interface.ts";
import { whyPackageUnavailable } from "./load/client-packages.ts";
import { openTarget } from "./load/clients.ts";
import { LoadDriver } from "./load/load-driver.ts";
import { summarize } from "./load/measurement.ts";
import { findRedis, NO_REDIS } from "./peers/find-redis-server.ts";
import { type Servers, startRedisCluster, startRingholdNodes } from "./peers/start-servers.ts";
import { tell } from "./progress.ts";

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
    /** Whether a Redis client connects to the first server only. @default false */
    readonly isStandalone?: boolean;
    readonly victim: number;
    /** @default 6000 */
    readonly warmUpMs?: number;
    readonly watchMs: number;
  },
): Promise<FailoverResult> {
  const { client, isStandalone = false, timeoutMs = 5_000, keys = Number.POSITIVE_INFINITY } = options;
  const target = await openTarget({ client, isStandalone, addresses: servers.addresses, timeoutMs });
  const value = "x".repeat(options.valueBytes ?? 5);
  let lastTroubleMs = Number.NEGATIVE_INFINITY;
  // Alternates between a set and a get of that key.
  const make = async (index: number, dueMs: number): Promise<void> => {
    const key = `failover:${(index >> 1) % keys}`;
    await (index % 2 === 0 ? target.set(key, value) : target.get(key)).catch((error: unknown) => {
      lastTroubleMs = performance.now();
      throw error;
    });
    if (performance.now() - dueMs > UNDISTURBED_MS_MAX) lastTroubleMs = performance.now();
  };
  const load = new LoadDriver({ rate: options.rate, make });
  await sleep(options.warmUpMs ?? WARM_UP_MS);
  const before = load.sample();
  const killedMs = performance.now();
  const wasOverloaded = killedMs - lastTroubleMs < CALM_MS_MIN;
  process.kill(servers.pids[options.victim]!, "SIGKILL");
  await sleep(options.watchMs);
  const after = await load.stop();
  await target.close();
  const { wrong: failed, p50Ms, p999Ms, maxMs } = summarize([after]);
  const disturbedMs = Math.max(0, lastTroubleMs - killedMs);
  const warmUp = { calls: before.calls, failed: before.calls - before.operations };
  return { name, calls: after.calls, failed, disturbedMs, p50Ms, p999Ms, maxMs, warmUp, wasOverloaded };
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

interface Settings extends Traffic {
  readonly timeoutMs: number;
  readonly replicas: number;
  readonly quick: boolean;
  readonly only: "ringhold" | "redis" | undefined;
}

/** Runs `ringhold bench failover`. */
export async function runFailover({ replicas, quick, only, ...traffic }: Settings): Promise<void> {
  const program = only === "ringhold" ? undefined : findRedis();
  const obstacle = program === undefined ? NO_REDIS : whyPackageUnavailable("ioredis");
  if (only === undefined && obstacle !== undefined) tell(`Redis Cluster will be skipped: ${obstacle}`);
  tell(`A call counts as failed after ${formatDuration(traffic.timeoutMs)} (--timeout).`);
  if (only !== "redis") {
    await using ringhold = await startRingholdNodes(3, ["--replicas", `${replicas}`]);
    const options = { client: "ringhold", victim: 1, ...traffic, watchMs: 8_000 } as const;
    report(await measureFailover("ringhold, 3 nodes", ringhold, options));
  }
  if (only === "ringhold") return;
  if (program === undefined || obstacle !== undefined) {
    process.stdout.write(`skipped: ${obstacle}\n`);
    return;
  }
  for (const nodeTimeoutMs of quick ? [2_000] : [2_000, 15_000]) {
    await using redis = await startRedisCluster(nodeTimeoutMs);
    const name = `ioredis, ${program.title}, 3 + 3, node timeout ${nodeTimeoutMs / 1_000} s`;
    const options = { client: "ioredis", victim: 0, ...traffic, watchMs: nodeTimeoutMs + 10_000 } as const;
    report(await measureFailover(name, redis, options));
  }
}
