// Do three nodes carry published production workloads, from a cold start and through a kill? Four client
// processes with default options make the calls in an open loop. `production/workloads.ts` has the source.
//
// Baselines: Valkey with two asynchronous replicas through ioredis, and another checkout of Ringhold. The
// sides take turns. Ideally no call fails, and a call costs the servers no more after the kill than before.
//
// Run with `npm run bench -- production --help`. The servers' CPU time needs Linux.

import { existsSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { formatCount } from "../src/base/text/text-table.ts";
import {
  oneOf,
  parsePositive,
  parsePositiveInteger,
  parseSecondsAsMs,
  runBenchmark,
} from "../src/benchmarks/arguments.ts";
import { findRedis, NO_REDIS } from "../src/benchmarks/peers/find-redis-server.ts";
import { packageFolder } from "../src/local/package-folder.ts";
import { PORT_MODES } from "./lib/redis-port.ts";
import { plannedMicros } from "./production/planned-micros.ts";
import { describeRun, type Result, report } from "./production/report.ts";
import { commandOf, PROCESSES, type RunSize, runWorkload } from "./production/run-workload.ts";
import { CREDIT, WORKLOADS } from "./production/workloads.ts";

const SIDES = ["ringhold", "baseline", "valkey", ...PORT_MODES] as const;
type Side = (typeof SIDES)[number];

const HELP = `Usage: npm run bench -- production [options]

  --workloads A,B     any of ${Object.keys(WORKLOADS).join(", ")} (default all)
  --share X           fraction of the published rates, such as 0.5 (default 1)
  --only A,B          any of ${SIDES.join(", ")}
                      (default the first three, if available; a port side uses ioredis)
  --baseline FOLDER   another built checkout of Ringhold, measured with its own client
  --rounds N          runs of each workload on each side (default 1)
  --keys N            different keys (default 20000)
  --warmup S          length of the start, in which the rate rises from a tenth (default 13)
  --seconds S         measured time before the kill, and again after it (default 5)
  --json              prints the results as JSON

${CREDIT}
`;

const OPTIONS = {
  workloads: { type: "string", default: Object.keys(WORKLOADS).join() },
  share: { type: "string", default: "1" },
  only: { type: "string" },
  baseline: { type: "string" },
  rounds: { type: "string", default: "1" },
  keys: { type: "string", default: "20000" },
  warmup: { type: "string", default: "13" },
  seconds: { type: "string", default: "5" },
  json: { type: "boolean", default: false },
  help: { type: "boolean", default: false },
} as const;

interface Settings {
  readonly workloads: readonly string[];
  readonly share: number;
  readonly sides: readonly Side[];
  readonly baseline: string | undefined;
  readonly rounds: number;
  readonly size: RunSize;
  readonly isJson: boolean;
}

process.exitCode = await runBenchmark({ help: HELP, read: readSettings, run }, process.argv.slice(2));

function readSettings(args: readonly string[]): Settings | undefined {
  const { values } = parseArgs({ args: [...args], options: OPTIONS });
  if (values.help) return undefined;
  const baseline = values.baseline === undefined ? undefined : resolve(values.baseline);
  if (baseline !== undefined && !existsSync(commandOf(baseline)))
    throw new Error(`--baseline must be a built checkout, but ${commandOf(baseline)} is missing`);
  return {
    workloads: parseList("workloads", values.workloads, Object.keys(WORKLOADS)),
    share: parsePositive("share", values.share),
    sides: readSides(values.only, baseline !== undefined),
    baseline,
    rounds: parsePositiveInteger("rounds", values.rounds),
    size: {
      keys: parsePositiveInteger("keys", values.keys),
      startMs: parseSecondsAsMs("warmup", values.warmup),
      phaseMs: parseSecondsAsMs("seconds", values.seconds),
    },
    isJson: values.json,
  };
}

function readSides(only: string | undefined, hasBaseline: boolean): Side[] {
  const obstacles: Partial<Record<Side, string | undefined>> = {
    baseline: hasBaseline ? undefined : "--baseline is missing",
    valkey: findRedis() === undefined ? NO_REDIS : undefined,
  };
  if (only === undefined) return SIDES.slice(0, 3).filter((side) => obstacles[side] === undefined);
  const sides = parseList("only", only, SIDES);
  const blocked = sides.find((side) => obstacles[side] !== undefined);
  if (blocked !== undefined) throw new Error(`Cannot measure ${blocked}: ${obstacles[blocked]}`);
  return sides;
}

function parseList<Item extends string>(name: string, given: string, known: readonly Item[]): Item[] {
  return given.split(",").map((item) => oneOf(name, item.trim(), known));
}

async function run({ workloads, share, sides, baseline, rounds, size, isJson }: Settings): Promise<void> {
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
  const setup =
    `${availableParallelism()} cores of ${cpus()[0]?.model}, Node.js ${process.version}, ` +
    `${findRedis()?.title ?? NO_REDIS}; ${PROCESSES} client processes, ${formatCount(size.keys)} keys`;
  if (isJson) console.log(JSON.stringify({ credit: CREDIT, setup, size, results }));
  else console.log([setup, CREDIT, "", ...report(results)].join("\n"));
}
