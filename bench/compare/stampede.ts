// How well does the cache protect a slow data source from a stampede of callers?
//
// The benchmark measures caller latency, and counts the calls of one `load` function across all processes of
// an application. Ideal: one load for each missing or expired value. It has five parts:
//
//   crowd    1,000 callers in ten processes read one missing key; again while its first replica is killed
//   renewal  one key with a TTL of one second is read 5,000 times a second
//   outage   the data source fails for 30 s
//   tags     one `invalidateTags` call invalidates many values
//   zipf     1,000 keys in a Zipf distribution: `getOrSet` against plain `get` and `set`, and against
//            bentocache, which also caches in the process, like `getOrSet` with the option `near`
//
// The bentocache row needs a Redis server, and the packages that `npm run test:adapters` installs.
//
// Run with `npm run bench -- stampede --help`.

import { type ChildProcess, fork } from "node:child_process";
import { existsSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { findRedis } from "../../src/benchmarks/peers/find-redis-server.ts";
import { startRedisServers } from "../../src/benchmarks/peers/start-servers.ts";
import { type Cache, connect } from "../../src/index.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";
import { drawChart } from "../lib/chart.ts";
import type { CallerResult, CallerTask, Way } from "./stampede/caller.ts";

const PARTS = ["crowd", "renewal", "outage", "tags", "zipf"] as const;

const HELP = `Usage: npm run bench -- stampede [options]

  --only A,B     ${PARTS.join(", ")} (default all)
  --tagged N     values with the tag that is invalidated (default 1000000)
  --chart FILE   draws the part zipf
`;

const LOAD_MS = 200;
/** The bentocache client program. It is in test/system/adapters because bentocache is installed there. */
const BENTO = "test/system/adapters/stampede.mjs";

/** The combined results of all caller processes. */
interface Seen {
  readonly calls: number;
  readonly failed: number;
  readonly loadsAtMs: readonly number[];
  /** The highest p99 latency of any caller process. */
  readonly p99Ms: number;
  readonly maxMs: number;
  readonly lastStaleMs: number;
}

const PLAN: Omit<CallerTask, "addresses" | "seed" | "startAt"> = {
  way: "getOrSet",
  keys: 1,
  ttlMs: 600_000,
  staleMs: 0,
  loadMs: LOAD_MS,
  ms: 1_000,
  rate: 100,
};

/** Starts caller processes that all begin their calls at the same instant. `during` runs alongside them. */
async function runCallers(
  addresses: readonly string[],
  processes: number,
  plan: Partial<CallerTask>,
  during?: () => Promise<void>,
): Promise<Seen> {
  const startAt = Date.now() + 3_000 + 300 * processes;
  const children = Array.from({ length: processes }, (_, index) => {
    const task: CallerTask = { ...PLAN, ...plan, addresses, startAt, seed: index + 1 };
    const program = task.way === "bentocache" ? BENTO : new URL("./stampede/ringhold.js", import.meta.url);
    return fork(program, [JSON.stringify(task)]);
  });
  const results = Promise.all(children.map(resultOf));
  await sleep(Math.max(0, startAt - Date.now()));
  await during?.();
  const all = await results;
  return {
    calls: all.reduce((sum, { calls }) => sum + calls, 0),
    failed: all.reduce((sum, { failed }) => sum + failed, 0),
    loadsAtMs: all.flatMap(({ loadsAtMs }) => loadsAtMs).sort((a, b) => a - b),
    p99Ms: Math.max(...all.map(({ p99Ms }) => p99Ms)),
    maxMs: Math.max(...all.map(({ maxMs }) => maxMs)),
    lastStaleMs: Math.max(...all.map(({ lastStaleMs }) => lastStaleMs)),
  };
}

function resultOf(child: ChildProcess): Promise<CallerResult> {
  return new Promise((resolve, reject) => {
    child.on("message", (message) => resolve(message as CallerResult));
    child.on("close", (code) => reject(new Error(`A caller ended with ${code}`)));
  });
}

const crowd = { rate: 10_000, ms: 10 } as const;

async function measureCrowd(
  cluster: LocalCluster,
  addresses: readonly string[],
  cache: Cache,
): Promise<void> {
  await cache.clear();
  tell("1,000 callers of one missing key", await runCallers(addresses, 10, crowd));
  await cache.clear();
  const first = (await cache.locate("stampede:0")).replicas[0]!;
  const kill = async () => {
    await sleep(LOAD_MS / 2);
    await cluster.kill(first);
  };
  tell("the same, its first node killed meanwhile", await runCallers(addresses, 10, crowd, kill));
  await cluster.restart(first);
  await cluster.untilSafe();
}

async function measureRenewal(addresses: readonly string[], cache: Cache): Promise<void> {
  await cache.clear();
  const plan = { ttlMs: 1_000, staleMs: 10_000, loadMs: 20, ms: 15_000, rate: 2_500 };
  const seen = await runCallers(addresses, 2, plan);
  tell(
    "5,000 reads a second of a key that ends every second",
    seen,
    `${rate(seen.loadsAtMs.length, plan.ms)} loads/s`,
  );
}

async function measureOutage(addresses: readonly string[], cache: Cache): Promise<void> {
  await cache.clear();
  const downMs = [5_000, 35_000] as const;
  const plan = { keys: 100, ttlMs: 2_000, staleMs: 600_000, loadMs: 20, ms: 40_000, rate: 250, downMs };
  const seen = await runCallers(addresses, 2, plan);
  const tries = seen.loadsAtMs.filter((atMs) => atMs >= downMs[0] && atMs < downMs[1]).length;
  const staleMs = Math.max(0, seen.lastStaleMs - downMs[1]);
  const text = `${rate(tries, 30_000)} loads tried a second meanwhile, the last stale answer ${staleMs} ms after`;
  tell("the source of 100 keys is down for 30 s", seen, text);
}

async function measureTags(cache: Cache, count: number): Promise<void> {
  await cache.clear();
  const batch = 10_000;
  for (let from = 0; from < count; from += batch) {
    const size = Math.min(batch, count - from);
    const entries = Array.from({ length: size }, (_, index) => [`tagged:${from + index}`, index] as const);
    await cache.setMany(entries, { ttl: "1h", tags: ["all"] });
  }
  // Writes are acknowledged by two of three replicas, so wait for the third to catch up.
  await sleep(3_000);
  const startMs = performance.now();
  await cache.invalidateTags(["all"]);
  const tookMs = performance.now() - startMs;
  const left = await cache.getMany(Array.from({ length: 1_000 }, (_, index) => `tagged:${index}`));
  const found = left.filter((value) => value !== undefined).length;
  say(
    `invalidateTags, ${count.toLocaleString("en")} values: ${tookMs.toFixed(1)} ms, ${found} of 1,000 found after`,
  );
}

async function measureZipf(
  addresses: readonly string[],
  cache: Cache,
  chart: string | undefined,
): Promise<void> {
  const plan = { keys: 1_000, ttlMs: 2_000, loadMs: 50, ms: 20_000, rate: 1_000 };
  const seen = new Map<Way, Seen>();
  // Report the first run separately, because V8 has not yet optimized the nodes' code.
  const first = await runCallers(addresses, 4, { ...plan, way: "getOrSet", staleMs: 10_000 });
  tell("Zipf, on a cluster that has just started, getOrSet", first);
  for (const way of ["getOrSet", "getOrSet, near", "get and set"] as const) {
    await cache.clear();
    const staleMs = way === "get and set" ? 0 : 10_000;
    seen.set(way, await runCallers(addresses, 4, { ...plan, way, staleMs }));
  }
  const hasBento = existsSync("test/system/adapters/node_modules/bentocache") && findRedis() !== undefined;
  if (hasBento)
    seen.set(
      "bentocache",
      await onRedis((address) => runCallers([address], 4, { ...plan, way: "bentocache", staleMs: 10_000 })),
    );
  else say("bentocache: skipped, for it or a Redis server is not installed");
  for (const [way, each] of seen)
    tell(`Zipf, 4,000 reads a second, ${way}`, each, `${rate(each.loadsAtMs.length, plan.ms)} loads/s`);
  if (chart === undefined) return;
  const bars = (read: (each: Seen) => number) =>
    [...seen].map(([label, each]) => ({ label, value: read(each), isOwn: label.startsWith("getOrSet") }));
  const groups = [
    {
      title: "Loads a second: fewer are better",
      bars: bars(({ loadsAtMs }) => (1_000 * loadsAtMs.length) / plan.ms),
    },
    { title: "Slowest of a hundred reads, in ms", bars: bars(({ p99Ms }) => p99Ms) },
  ];
  writeFileSync(
    chart,
    drawChart(
      "Four processes read 1,000 keys from a source that takes 50 ms",
      groups,
      `Node ${process.version}, ${findRedis()?.title ?? "Valkey missing"}`,
    ),
  );
}

async function onRedis<Result>(use: (address: string) => Promise<Result>): Promise<Result> {
  const servers = await startRedisServers(1);
  try {
    return await use(servers.addresses[0]!);
  } finally {
    await servers.stop();
  }
}

function tell(what: string, { calls, failed, loadsAtMs, p99Ms, maxMs }: Seen, more?: string): void {
  const loads = more ?? `${loadsAtMs.length} loads`;
  const times = `p99 ${p99Ms.toFixed(1)} ms, longest ${maxMs.toFixed(0)} ms`;
  say(`${what}: ${loads}; ${calls.toLocaleString("en")} reads, ${failed} failed, ${times}`);
}

function rate(count: number, ms: number): string {
  return ((1_000 * count) / ms).toFixed(1);
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      only: { type: "string", default: PARTS.join(",") },
      tagged: { type: "string", default: "1000000" },
      chart: { type: "string" },
      help: { type: "boolean" },
    },
  });
  const parts = values.only.split(",");
  if (values.help === true || parts.some((part) => !PARTS.some((known) => known === part))) {
    say(HELP);
    return;
  }
  const stateDirectory = mkdtempSync(join(tmpdir(), "ringhold-bench-"));
  const cluster = await LocalCluster.start({
    stateDirectory,
    nodes: 5,
    basePort: 0,
    nodeArguments: ["--memory", "512mb"],
  });
  try {
    await cluster.untilSafe();
    const addresses = cluster.nodes().map(({ address }) => address);
    const cache = await connect(cluster.url(), { timeout: 30_000 });
    if (parts.includes("crowd")) await measureCrowd(cluster, addresses, cache);
    if (parts.includes("renewal")) await measureRenewal(addresses, cache);
    if (parts.includes("outage")) await measureOutage(addresses, cache);
    if (parts.includes("tags")) await measureTags(cache, Number(values.tagged));
    if (parts.includes("zipf")) await measureZipf(addresses, cache, values.chart);
    await cache.close();
  } finally {
    await cluster.destroy();
  }
}

await main();
