// `npm run chaos` injects faults into real node processes, and prints a table of results. It exits with 1
// for a broken promise, and with `--strict` also for a missed latency goal. Every mode accepts `--json`.
//
//   [--rounds N] [--keys N] [--only NAME,...]
//       The standard scenarios (scenarios.ts, aging.ts). They take about ten minutes.
//   --only lifecycles
//       Deploys, autoscaling and crashes of an application with embedded nodes, on Linux. `--only` also
//       accepts the names in lifecycles/lifecycles.ts.
//   --nodes N [--zones N] [--rate N] [--keys N]
//       Joins, a rolling restart and a zone outage in a large cluster (zones.ts), as root on Linux.
//   --minutes N [--seed S] [--faults NAME,...] [--plain]
//       Random process, network and clock faults (chaos-run.ts).

import { styleText } from "node:util";
import { messageOf } from "../src/base/errors.ts";
import { type Column, columnsOf, formatCount, renderTable } from "../src/base/text/text-table.ts";
import {
  count,
  exitWithUsageError,
  flag,
  listOf,
  NON_NEGATIVE,
  oneOf,
  POSITIVE,
  readFlags,
  toggle,
} from "../src/benchmarks/flags.ts";
import { tell } from "../src/benchmarks/progress.ts";
import { endWithNpmScript } from "../src/local/parent-exit.ts";
import { deletesWhileAway, expiryThroughFailover } from "./aging.ts";
import { type ChaosResult, type ChaosRow, FAULT_NAMES, isRowKept, runChaos } from "./chaos-run.ts";
import { LIFECYCLES } from "./lifecycles/lifecycles.ts";
import {
  type Check,
  killAll,
  killOne,
  killOneAsync,
  pauseOne,
  rollingKill,
  rollingRestart,
  type ScenarioOptions,
  type ScenarioResult,
} from "./scenarios.ts";
import { hasPassed, verdictLines } from "./verdict.ts";
import { liveInZones } from "./zones.ts";

type Scenarios = Readonly<Record<string, (options: ScenarioOptions) => Promise<ScenarioResult>>>;

const DEFAULT_SCENARIOS: Scenarios = {
  kill: killOne,
  pause: pauseOne,
  "kill-async": killOneAsync,
  "rolling-restart": rollingRestart,
  "rolling-kill": rollingKill,
  "all-dead": killAll,
  deletes: deletesWhileAway,
  ttl: expiryThroughFailover,
};
const SCENARIOS: Scenarios = { ...DEFAULT_SCENARIOS, ...LIFECYCLES };

const NAMES = [...Object.keys(SCENARIOS), "lifecycles"];

const flags = readFlags("npm run chaos --", {
  rounds: flag("how often a scenario injects its fault", count()),
  keys: flag("keys of the load", count()),
  only: flag(`any of ${NAMES.join(", ")}`, listOf(oneOf(NAMES))),
  nodes: flag("run a cluster of this size in zones, with two nodes or more in each", count(64)),
  zones: flag("with --nodes, 3 or more", count(), "3"),
  rate: flag("with --nodes, calls a second", count()),
  minutes: flag("inject random faults for this long", POSITIVE),
  seed: flag("with --minutes, chooses the faults", NON_NEGATIVE, "1"),
  faults: flag(`with --minutes, any of ${FAULT_NAMES.join(", ")}`, listOf(oneOf(FAULT_NAMES))),
  plain: toggle("with --minutes, use no network namespaces"),
  strict: toggle("fail for a missed latency goal too"),
  json: toggle("print the results as JSON"),
});

/** Runs what the command line selects, and returns whether it passed. */
async function main(): Promise<boolean> {
  const { minutes, seed, faults: only, plain: isPlain } = flags;
  if (minutes !== undefined) {
    const result = await runChaos({ minutes, seed, only, isPlain, onProgress: tell });
    process.stdout.write(`${flags.json ? JSON.stringify(result) : renderChaos(result).join("\n")}\n`);
    return result.rows.length > 0 && result.rows.every(isRowKept);
  }
  const results = flags.nodes === undefined ? await runScenarios() : [await runInZones(flags.nodes)];
  process.stdout.write(`${flags.json ? JSON.stringify(results) : renderResults(results).join("\n")}\n`);
  return hasPassed(results, { isStrict: flags.strict });
}

async function runScenarios(): Promise<ScenarioResult[]> {
  const { only = Object.keys(DEFAULT_SCENARIOS), rounds, keys } = flags;
  const results: ScenarioResult[] = [];
  for (const name of only.flatMap((name) => (name === "lifecycles" ? Object.keys(LIFECYCLES) : [name])))
    results.push(await SCENARIOS[name]!({ rounds, keys, onProgress: tell }));
  return results;
}

function runInZones(nodes: number): Promise<ScenarioResult> {
  const { zones, rate, keys } = flags;
  if (zones < 3 || nodes < 2 * zones)
    exitWithUsageError("--nodes needs 3 zones or more, and two nodes or more for each");
  return liveInZones({ nodes, zones, rate, keys, onProgress: tell });
}

function renderChaos({ seed, obstacle, missing, rows }: ChaosResult): string[] {
  const titles = [
    "calls",
    "failed",
    "storm failed",
    "lost",
    "stale reads",
    "not linearizable",
    "longest silence, ms",
    "p99, ms",
    "normal after, ms",
    "queues worked off after, ms",
    "safe after, ms",
  ];
  return [
    "",
    `seed ${seed}${obstacle === undefined ? "" : `, plain processes: ${obstacle}`}`,
    ...renderKept(columnsOf(["fault", "nodes"], titles), rows.map(chaosCells)),
    ...(missing.length === 0 ? [] : [`not done here: ${missing.join(", ")}`]),
    ...rows.flatMap((row) => row.findings.map((finding) => `  ${row.fault}: ${finding}`)),
  ];
}

function chaosCells(row: ChaosRow): string[] {
  const { fault, nodes, calls, failed, mayFail, lost, notLinearizable, safeMs } = row;
  const times = [row.silenceMs, row.p99Ms, row.normalMs, row.workedOffMs].map((ms) =>
    formatCount(Math.round(ms)),
  );
  return [
    fault,
    nodes.join(", "),
    formatCount(calls),
    `${formatCount(failed)}${mayFail ? " (may)" : ""}`,
    `${row.stormFailed} of ${formatCount(row.stormCalls)}`,
    formatCount(lost),
    formatCount(row.staleReads),
    formatCount(notLinearizable),
    ...times,
    safeMs === undefined ? "never" : formatCount(Math.round(safeMs)),
    isRowKept(row) ? "yes" : "NO",
  ];
}

function renderResults(results: readonly ScenarioResult[]): string[] {
  const rows = results.flatMap((result) => result.checks.map((check) => checkRow(result.scenario, check)));
  return [
    "",
    ...renderKept(columnsOf(["scenario", "check"], ["seen", "at most"]), rows),
    ...results.flatMap((result) =>
      result.failures.slice(0, 5).map((line) => `  ${result.scenario}: ${line}`),
    ),
    "",
    ...verdictLines(results),
  ];
}

/** Renders a table whose rows have one more cell, which says whether the promise was kept. */
function renderKept(columns: readonly Column[], rows: readonly string[][]): string[] {
  return renderTable([...columns, { title: "kept" }], rows, {
    paint: (look, text) => styleText(look, text),
    look: (row, column) => (column === columns.length && rows[row]?.[column] === "NO" ? "red" : undefined),
  });
}

function checkRow(scenario: string, { what, seen, limit, isKept }: Check): string[] {
  const stated = limit === undefined;
  return [
    scenario,
    what,
    formatCount(seen),
    stated ? "-" : formatCount(limit),
    stated ? "stated" : isKept ? "yes" : "NO",
  ];
}

endWithNpmScript("chaos");
try {
  process.exitCode = (await main()) ? 0 : 1;
} catch (error) {
  process.stderr.write(`The run could not go on: ${messageOf(error)}\n`);
  process.exitCode = 1;
}
