// How many requests does an Express application with a rate limiter, sessions and cached queries serve?
//
// Baseline and ideal: one Valkey server with node-redis, connect-redis and rate-limit-redis. It is compared
// with three nodes and with a local cache, each with and without a near cache for the queries.
//
// Run with `npm run bench -- express [--rounds 3] [--warmup 25] [--seconds 3] [--only REGEXP]`. With
// `--baseline FOLDER`, another build of Ringhold is measured as well. Needs Linux, and the libraries that
// `test/adapters/run.sh --install` installs.

import { fork } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { requireRedis } from "../../src/benchmarks/peers/find-redis-server.ts";
import {
  type Servers,
  startRedisServers,
  startRingholdNodes,
} from "../../src/benchmarks/peers/start-servers.ts";
import { findFreePorts } from "../../src/local/free-port.ts";
import { packageFolder } from "../../src/local/package-folder.ts";
import { backgroundPids } from "../lib/background-pids.ts";
import { median } from "../lib/median.ts";
import type { ServerPlan } from "./express/server.ts";
import { Visitors } from "./express/visitors.ts";

const LIBRARIES = join(packageFolder(), "test", "adapters", "node_modules");
/** Short turns give both sides the same machine speed, which can change within seconds. */
const TURN_SECONDS = 0.5;
const LOCAL_CACHE = `express-${process.pid}`;

interface Setup extends Pick<ServerPlan, "build" | "isNear"> {
  readonly name: string;
  readonly kind: "redis" | "three nodes" | "local cache";
}

interface Application {
  readonly visitors: Visitors;
  readonly pid: number;
  readonly serverPids: readonly number[];
}

/** Requests a second, and microseconds of processor time per request in the application and the servers. */
type Result = Record<"rate" | "own" | "servers", number>;

const { values: flags } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    warmup: { type: "string", default: "25" },
    seconds: { type: "string", default: "3" },
    only: { type: "string", default: "" },
    baseline: { type: "string" },
  },
});

function setupsOf(build: string, label: string): Setup[] {
  return (["three nodes", "local cache"] as const)
    .flatMap((kind) =>
      [false, true].map((isNear) => ({
        name: `${label}${kind}${isNear ? ", near" : ""}`,
        kind,
        build,
        isNear,
      })),
    )
    .filter(({ name }) => new RegExp(flags.only).test(name));
}

async function startServers({ kind, build }: Setup): Promise<Servers | undefined> {
  if (kind === "local cache") return undefined;
  return kind === "redis"
    ? startRedisServers(1)
    : startRingholdNodes(3, [], join(build, "dist/src/cli/main.js"));
}

/** Starts the application with its servers, warms it up, and stops both after `use`. */
async function withApplication(
  setup: Setup,
  use: (application: Application) => Promise<void>,
): Promise<void> {
  const servers = await startServers(setup);
  const port = (await findFreePorts(1))[0]!;
  const address = servers?.addresses.join();
  const plan: ServerPlan = { ...setup, port, redisAddress: setup.kind === "redis" ? address : undefined };
  const where = address === undefined ? { RINGHOLD_CLUSTER: LOCAL_CACHE } : { RINGHOLD_URL: address };
  const app = fork(join(import.meta.dirname, "express", "server.js"), [JSON.stringify(plan)], {
    env: { NODE_PATH: LIBRARIES, ...where },
  });
  const exited = once(app, "exit");
  try {
    await Promise.race([once(app, "message"), exited]);
    const visitors = new Visitors(port);
    await visitors.logIn();
    await visitors.browse(Number(flags.warmup));
    await use({ visitors, pid: app.pid!, serverPids: servers?.pids ?? backgroundPids(LOCAL_CACHE) });
    if (visitors.failed > 0) throw new Error(`${visitors.failed} requests failed with ${setup.name}`);
  } finally {
    if (app.connected) app.disconnect();
    await exited;
    for (const pid of backgroundPids(LOCAL_CACHE)) process.kill(pid, "SIGKILL");
    await servers?.stop();
  }
}

/** Runs one round, in which the applications take turns. Returns the result of each. */
async function measure(applications: readonly Application[]): Promise<Result[]> {
  const totals = applications.map(() => ({ count: 0, ms: 0, own: 0, servers: 0 }));
  for (let seconds = 0; seconds < Number(flags.seconds); seconds += TURN_SECONDS) {
    for (const [index, { visitors, pid, serverPids }] of applications.entries()) {
      const total = totals[index]!;
      const [own, servers, startMs] = [cpuMicrosOf([pid]), cpuMicrosOf(serverPids), performance.now()];
      total.count += await visitors.browse(TURN_SECONDS);
      total.ms += performance.now() - startMs;
      total.own += cpuMicrosOf([pid]) - own;
      total.servers += cpuMicrosOf(serverPids) - servers;
    }
  }
  return totals.map(({ count, ms, own, servers }) => ({
    rate: Math.round((1_000 * count) / ms),
    own: Math.round(own / count),
    servers: Math.round(servers / count),
  }));
}

function describe(results: readonly Result[]): string {
  const middle = (name: keyof Result): number => median(results.map((result) => result[name]));
  return `${middle("rate")}/s, ${middle("own")} + ${middle("servers")} µs`;
}

async function compare(name: string, pair: readonly [own: Application, peer: Application]): Promise<void> {
  const rounds: Result[][] = [];
  while (rounds.length < Number(flags.rounds)) rounds.push(await measure(pair));
  const ratios = rounds.map(([own, peer]) => own!.rate / peer!.rate);
  const [own, peer] = [0, 1].map((index) => describe(rounds.map((round) => round[index]!)));
  const each = ratios.map((ratio) => ratio.toFixed(2)).join(", ");
  console.log(`${name}: ${own} against ${peer}; ratio ${median(ratios).toFixed(2)} (${each})`);
}

if (!existsSync(LIBRARIES)) throw new Error("The libraries are missing: run test/adapters/run.sh --install");
const redis: Setup = { name: requireRedis().title, kind: "redis", build: packageFolder() };
const setups: readonly Setup[] = [
  ...setupsOf(packageFolder(), ""),
  ...(flags.baseline === undefined ? [] : setupsOf(resolve(flags.baseline), "baseline, ")),
];
console.log(`Node.js ${process.version}, against ${redis.name}; medians of ${flags.rounds} rounds`);
console.log("Requests a second, and processor time per request in the application + the servers");
await withApplication(redis, async (peer) => {
  for (const setup of setups) await withApplication(setup, (own) => compare(setup.name, [own, peer]));
});
