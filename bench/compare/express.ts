// How many requests does an Express application with a rate limiter, sessions and cached queries serve?
//
// Baseline and ideal: one Valkey server with node-redis, connect-redis and rate-limit-redis. It is compared
// with three nodes and with a local cache, each with and without a near cache for the queries.
//
// Run with `npm run bench -- express [--rounds 3] [--warmup 12] [--seconds 8] [--only REGEXP]`. With
// `--baseline FOLDER`, another build of Ringhold runs in the same rounds. Needs Linux, and the libraries that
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
const LOCAL_CACHE = `express-${process.pid}`;

interface Setup extends Pick<ServerPlan, "build" | "isNear"> {
  readonly name: string;
  readonly kind: "redis" | "three nodes" | "local cache";
}

type Result = Record<"requests/s" | "application µs" | "servers µs" | "failed", number>;

const { values: flags } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    warmup: { type: "string", default: "12" },
    seconds: { type: "string", default: "8" },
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

async function measure(setup: Setup): Promise<Result> {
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
    const pids = servers?.pids ?? backgroundPids(LOCAL_CACHE);
    const [appBefore, serversBefore] = [cpuMicrosOf([app.pid!]), cpuMicrosOf(pids)];
    const count = await visitors.browse(Number(flags.seconds));
    return {
      "requests/s": Math.round(count / Number(flags.seconds)),
      "application µs": Math.round((cpuMicrosOf([app.pid!]) - appBefore) / count),
      "servers µs": Math.round((cpuMicrosOf(pids) - serversBefore) / count),
      failed: visitors.failed,
    };
  } finally {
    if (app.connected) app.disconnect();
    await exited;
    for (const pid of backgroundPids(LOCAL_CACHE)) process.kill(pid, "SIGKILL");
    await servers?.stop();
  }
}

if (!existsSync(LIBRARIES)) throw new Error("The libraries are missing: run test/adapters/run.sh --install");
const setups: readonly Setup[] = [
  { name: requireRedis().title, kind: "redis", build: packageFolder() },
  ...setupsOf(packageFolder(), ""),
  ...(flags.baseline === undefined ? [] : setupsOf(resolve(flags.baseline), "baseline, ")),
];
const rounds: Result[][] = [];
while (rounds.length < Number(flags.rounds)) {
  const results: Result[] = [];
  for (const setup of setups) {
    results.push(await measure(setup));
    console.log(`round ${rounds.length + 1}, ${setup.name}: ${JSON.stringify(results.at(-1))}`);
  }
  rounds.push(results);
}
const rows = setups.map(({ name }, index) => {
  const columns = ["requests/s", "application µs", "servers µs"] as const;
  const medians = columns.map((column) => [column, median(rounds.map((round) => round[index]![column]))]);
  const ratio = median(rounds.map((round) => round[index]!["requests/s"] / round[0]!["requests/s"]));
  return [name, { ...Object.fromEntries(medians), ratio: Number(ratio.toFixed(2)) }];
});
console.log(
  `Node.js ${process.version}; medians of ${rounds.length} rounds, with processor time per request`,
);
console.table(Object.fromEntries(rows));
process.exitCode = rounds.flat().some(({ failed }) => failed > 0) ? 1 : 0;
