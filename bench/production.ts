// Do three nodes carry published production workloads, from a cold start and through a kill? Four client
// processes with default options make the calls in an open loop. `production/workloads.ts` has the source.
//
// Baselines: Valkey with two asynchronous replicas through ioredis, and another checkout of Ringhold. The
// sides take turns. Ideally no call fails, and a call costs the servers no more after the kill than before.
//
// Run with `npm run bench -- production --help`. The servers' CPU time needs Linux.

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { formatCount } from "../src/base/text/text-table.ts";
import { describeEnvironment } from "../src/benchmarks/environment.ts";
import {
  count,
  exitWithUsageError,
  flag,
  listOf,
  oneOf,
  POSITIVE,
  readFlags,
  seconds,
  text,
  toggle,
} from "../src/benchmarks/flags.ts";
import { findRedis, NO_REDIS } from "../src/benchmarks/peers/find-redis-server.ts";
import { packageFolder } from "../src/local/package-folder.ts";
import { PORT_MODES } from "./lib/redis-port.ts";
import { plannedMicros } from "./production/planned-micros.ts";
import { describeRun, type Result, report } from "./production/report.ts";
import { commandOf, PROCESSES, runWorkload } from "./production/run-workload.ts";
import { CREDIT, WORKLOADS } from "./production/workloads.ts";

const SIDES = ["ringhold", "baseline", "valkey", ...PORT_MODES] as const;
type Side = (typeof SIDES)[number];

const NAMES = Object.keys(WORKLOADS);

const FLAGS = {
  workloads: flag("the workloads to run", listOf(oneOf(NAMES)), NAMES.join()),
  share: flag("fraction of the published rates, such as 0.5", POSITIVE, "1"),
  only: flag(
    `any of ${SIDES.join(", ")} (default: the first three, if available); a port side uses ioredis`,
    listOf(oneOf(SIDES)),
  ),
  baseline: flag("another built checkout of Ringhold, measured with its own client", text("folder")),
  rounds: flag("runs of each workload on each side", count(), "1"),
  keys: flag("different keys", count(), "20k"),
  warmup: flag("length of the start, in which the rate rises from a tenth", seconds(), "13"),
  seconds: flag("measured time before the kill, and again after it", seconds(), "5"),
  json: toggle("print the results as JSON"),
};

const flags = readFlags("npm run bench -- production", FLAGS, `\n${CREDIT}`);
const { workloads, share, rounds } = flags;
const size = { keys: flags.keys, startMs: flags.warmup, phaseMs: flags.seconds };
const baseline = flags.baseline === undefined ? undefined : resolve(flags.baseline);
if (baseline !== undefined && !existsSync(commandOf(baseline)))
  exitWithUsageError(`--baseline must be a built checkout, but ${commandOf(baseline)} is missing`);
const obstacles: Partial<Record<Side, string | undefined>> = {
  baseline: baseline === undefined ? "--baseline is missing" : undefined,
  valkey: findRedis() === undefined ? NO_REDIS : undefined,
};
const sides = flags.only ?? SIDES.slice(0, 3).filter((side) => obstacles[side] === undefined);
const blocked = sides.find((side) => obstacles[side] !== undefined);
if (blocked !== undefined) exitWithUsageError(`Cannot measure ${blocked}: ${obstacles[blocked]}`);

const results: Result[] = [];
for (const name of workloads) {
  const workload = { ...WORKLOADS[name]!, rate: WORKLOADS[name]!.rate * share };
  for (const side of Array.from({ length: rounds }, () => sides).flat()) {
    const checkout = side === "valkey" ? undefined : side === "baseline" ? baseline : packageFolder();
    const portMode = PORT_MODES.find((mode) => mode === side);
    const phases = await runWorkload(workload, size, { checkout, portMode });
    const planMicros = checkout === undefined || portMode ? undefined : plannedMicros(workload, checkout);
    const result = { workload: name, side, rate: workload.rate, planMicros, phases };
    results.push(result);
    console.error(describeRun(result));
  }
}
const setup = `${describeEnvironment()}; ${findRedis()?.title ?? NO_REDIS}; ${PROCESSES} client processes, ${formatCount(size.keys)} keys`;
if (flags.json) console.log(JSON.stringify({ credit: CREDIT, setup, size, results }));
else console.log([setup, CREDIT, "", ...report(results)].join("\n"));
