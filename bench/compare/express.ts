// How many requests does an Express application with a rate limiter, sessions and cached queries serve?
//
// Baseline and ideal: one Valkey server with node-redis, connect-redis and rate-limit-redis. It is compared
// with three nodes and with a local cache, each with and without a near cache for the queries, and with the
// same application at the Redis port of one of three nodes.
//
// Run with `npm run bench -- express [--rounds 3] [--warmup 25] [--seconds 3] [--callers 8] [--only REGEXP]`.
// With `--baseline FOLDER`, another build of Ringhold is measured as well. Needs Linux, and the libraries
// that `test/system/adapters/run.sh --install` installs.

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { requireRedis } from "../../src/benchmarks/peers/find-redis-server.ts";
import { packageFolder } from "../../src/local/package-folder.ts";
import { median } from "../lib/median.ts";
import { PORT_MODES } from "../lib/redis-port.ts";
import {
  type Application,
  measure,
  type Result,
  type Setup,
  withApplication,
} from "./express/application.ts";

const { values: flags } = parseArgs({
  options: {
    rounds: { type: "string", default: "3" },
    warmup: { type: "string", default: "25" },
    seconds: { type: "string", default: "3" },
    callers: { type: "string", default: "8" },
    only: { type: "string", default: "" },
    baseline: { type: "string" },
  },
});

const callers = Number(flags.callers);

function setupsOf(build: string, label: string): Setup[] {
  const withSdk = (["three nodes", "local cache"] as const).flatMap((kind) =>
    [false, true].map((isNear) => ({ name: `${kind}${isNear ? ", near" : ""}`, kind, isNear })),
  );
  return [...withSdk, ...PORT_MODES.map((kind) => ({ name: kind, kind }))]
    .map((setup) => ({ ...setup, name: label + setup.name, build, callers }))
    .filter(({ name }) => new RegExp(flags.only).test(name));
}

function describe(results: readonly Result[]): string {
  const middle = (name: keyof Result): number => median(results.map((result) => result[name]));
  return `${middle("rate")}/s, ${middle("own")} + ${middle("servers")} µs`;
}

async function compare(name: string, pair: readonly [own: Application, peer: Application]): Promise<void> {
  const rounds: Result[][] = [];
  while (rounds.length < Number(flags.rounds)) rounds.push(await measure(pair, Number(flags.seconds)));
  const ratios = rounds.map(([own, peer]) => own!.rate / peer!.rate);
  const [own, peer] = [0, 1].map((index) => describe(rounds.map((round) => round[index]!)));
  const each = ratios.map((ratio) => ratio.toFixed(2)).join(", ");
  console.log(`${name}: ${own} against ${peer}; ratio ${median(ratios).toFixed(2)} (${each})`);
  const failed = pair[0].visitors.failed + pair[1].visitors.failed;
  if (failed > 0) throw new Error(`${failed} requests failed with ${name} or its baseline`);
}

const redis: Setup = { name: requireRedis().title, kind: "redis", build: packageFolder(), callers };
const setups: readonly Setup[] = [
  ...setupsOf(packageFolder(), ""),
  ...(flags.baseline === undefined ? [] : setupsOf(resolve(flags.baseline), "baseline, ")),
];
console.log(`Node.js ${process.version}, against ${redis.name}; medians of ${flags.rounds} rounds`);
console.log("Requests a second, and processor time per request in the application + the servers");
await withApplication(redis, Number(flags.warmup), async (peer) => {
  for (const setup of setups)
    await withApplication(setup, Number(flags.warmup), (own) => compare(setup.name, [own, peer]));
});
