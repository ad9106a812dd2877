// How much does a busy event loop slow an application's cache calls, and what does the background node cost?
//
// Three instances render pages half of the time. Baseline and ideal: ioredis on one Valkey server. It is
// compared with a separate cluster, and with RINGHOLD_JOIN: the node in a background process, with and
// without the near cache, and in the application's process. All get the same requests.
//
// Run with `npm run bench -- busy [SECONDS]`. Needs Linux.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { findRedis, NO_REDIS } from "../../src/benchmarks/peers/find-redis-server.ts";
import { startRedisServers, startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";
import { residentBytesOf } from "../../src/io/os/os-process.ts";
import { findFreePorts } from "../../src/local/free-port.ts";
import { backgroundPids } from "../lib/background-pids.ts";
import { median } from "../lib/median.ts";
import type { Requests } from "./busy/instance.ts";

const SECONDS = Number(process.argv[2] ?? 30);
const STARTS = 5;
const CLUSTER = `busy-${process.pid}`;

type Latency = Record<"requests" | "failed" | "p50" | "p90", number>;

async function reply<T>(child: ChildProcess): Promise<T> {
  const [message] = await Promise.race([once(child, "message"), once(child, "disconnect")]);
  if (message === undefined) throw new Error("An instance has ended");
  return message as T;
}

/**
 * Starts an instance for each environment, and passes them on with the duration of the first `createCache`.
 */
async function withInstances<T>(
  environments: readonly NodeJS.ProcessEnv[],
  use: (children: ChildProcess[], startMs: number) => Promise<T>,
): Promise<T> {
  const children = environments.map((env) => fork(join(import.meta.dirname, "busy", "instance.js"), { env }));
  try {
    const [startMs = 0] = await Promise.all(children.map(reply<number>));
    return await use(children, startMs);
  } finally {
    await Promise.all(children.map((child) => child.kill("SIGKILL") && once(child, "exit")));
    for (const pid of backgroundPids(CLUSTER)) process.kill(pid, "SIGKILL");
  }
}

async function joining(count: number, isInProcess: boolean): Promise<NodeJS.ProcessEnv[]> {
  const addresses = (await findFreePorts(count)).map((port) => `127.0.0.1:${port}`);
  const common = {
    RINGHOLD_CLUSTER: CLUSTER,
    RINGHOLD_JOIN: addresses.join(),
    RINGHOLD_IN_PROCESS: String(isInProcess),
  };
  return addresses.map((address) => ({ ...common, RINGHOLD_LISTEN: address }));
}

async function latency(children: readonly ChildProcess[]): Promise<Latency> {
  for (const [index, child] of children.entries()) child.send({ seed: index + 1, seconds: SECONDS });
  const results = await Promise.all(children.map(reply<Requests>));
  const times = results.flatMap(({ timesMs }) => timesMs).sort((one, other) => one - other);
  const at = (share: number): number => Math.round(times[Math.floor(share * times.length)] ?? Number.NaN);
  return {
    requests: times.length,
    failed: results.reduce((sum, { failed }) => sum + failed, 0),
    p50: at(0.5),
    p90: at(0.9),
  };
}

async function startCost(
  [child]: readonly ChildProcess[],
  startMs: number,
): Promise<Record<"startMs" | "bytes", number>> {
  return {
    startMs,
    bytes: [child?.pid ?? 0, ...backgroundPids(CLUSTER)].reduce((sum, pid) => sum + residentBytesOf(pid), 0),
  };
}

const rows: Record<string, object> = {};
let baseline: Latency | undefined;

/** Measures one setup. The first one is the baseline of the ratios. */
async function row(environments: readonly NodeJS.ProcessEnv[]): Promise<object> {
  const result = await withInstances(environments, latency);
  baseline ??= result;
  return {
    ...result,
    "p50 ratio": Number((result.p50 / baseline.p50).toFixed(2)),
    "p90 ratio": Number((result.p90 / baseline.p90).toFixed(2)),
  };
}

const redis = findRedis();
if (redis === undefined) console.log(`The baseline is the separate cluster: ${NO_REDIS}`);
else {
  const server = await startRedisServers(1);
  const env = { BUSY_REDIS: server.addresses[0] };
  rows[redis.title] = await row([env, env, env]).finally(() => server.stop());
}
const cluster = await startRingholdNodes(3, []);
const clients = cluster.addresses.map((address) => ({ RINGHOLD_URL: address }));
rows["separate cluster"] = await row(clients).finally(() => cluster.stop());
rows["background node, near"] = await row(
  (await joining(3, false)).map((env) => ({ ...env, BUSY_NEAR: "1" })),
);
for (const isInProcess of [false, true]) {
  const result = await row(await joining(3, isInProcess));
  const starts = [];
  while (starts.length < STARTS) starts.push(await withInstances(await joining(1, isInProcess), startCost));
  rows[isInProcess ? "inProcess" : "background node"] = {
    ...result,
    "start, ms": Math.round(median(starts.map(({ startMs }) => startMs))),
    "RSS, MB": Math.round(median(starts.map(({ bytes }) => bytes)) / 1e6),
  };
}
console.log(
  `Node.js ${process.version}, ${SECONDS} s each. Start and RSS: one instance with its empty node.`,
);
console.table(rows);
