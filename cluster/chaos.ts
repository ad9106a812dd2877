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

import { parseArgs, styleText } from "node:util";
import { formatCount, renderTable } from "../src/base/text/text-table.ts";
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

/** Runs the scenarios that the command line selects, and returns the exit code. */
async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      rounds: { type: "string" },
      keys: { type: "string" },
      only: { type: "string" },
      json: { type: "boolean", default: false },
      strict: { type: "boolean", default: false },
      nodes: { type: "string" },
      zones: { type: "string" },
      rate: { type: "string" },
      minutes: { type: "string" },
      seed: { type: "string" },
      faults: { type: "string" },
      plain: { type: "boolean", default: false },
    },
  });
  if (values.minutes !== undefined) return chaosRun({ ...values, minutes: values.minutes });
  if (values.nodes !== undefined) return zones({ ...values, nodes: values.nodes });
  const asked = values.only?.split(",") ?? Object.keys(DEFAULT_SCENARIOS);
  const names = asked.flatMap((name) => (name === "lifecycles" ? Object.keys(LIFECYCLES) : [name]));
  const unknown = names.find((name) => SCENARIOS[name] === undefined);
  const [rounds, keys] = [countOf(values.rounds), countOf(values.keys)];
  if (unknown !== undefined || rounds === 0 || keys === 0) {
    process.stderr.write(
      `usage: chaos [--rounds COUNT] [--keys COUNT] [--only ${Object.keys(SCENARIOS).join(",")},lifecycles] [--strict] [--json]\n`,
    );
    return 2;
  }
  const results: ScenarioResult[] = [];
  for (const name of names) {
    results.push(
      await SCENARIOS[name]!({
        ...(rounds === undefined ? {} : { rounds }),
        ...(keys === undefined ? {} : { keys }),
        onProgress: (line) => process.stderr.write(`${line}\n`),
      }),
    );
  }
  return report(results, values);
}

function report(
  results: readonly ScenarioResult[],
  { json, strict }: { readonly json: boolean; readonly strict: boolean },
): number {
  process.stdout.write(json ? `${JSON.stringify(results)}\n` : `${renderResults(results).join("\n")}\n`);
  return hasPassed(results, { isStrict: strict }) ? 0 : 1;
}

async function zones(values: {
  readonly nodes: string;
  readonly zones?: string | undefined;
  readonly rate?: string | undefined;
  readonly keys?: string | undefined;
  readonly strict: boolean;
  readonly json: boolean;
}): Promise<number> {
  const [nodes, zones, rate, keys] = [values.nodes, values.zones ?? "3", values.rate, values.keys].map(
    countOf,
  );
  if (!nodes || !zones || zones < 3 || nodes < 2 * zones || nodes > 64 || rate === 0 || keys === 0) {
    process.stderr.write(
      "usage: chaos --nodes COUNT [--zones COUNT] [--rate COUNT] [--keys COUNT] [--strict] [--json], with 3 zones or more, two nodes or more for each, and 64 nodes at most\n",
    );
    return 2;
  }
  const result = await liveInZones({
    ...{ nodes, zones },
    ...(rate === undefined ? {} : { rate }),
    ...(keys === undefined ? {} : { keys }),
    onProgress: (line) => process.stderr.write(`${line}\n`),
  });
  return report([result], values);
}

/** Parses a flag as a positive integer. Returns 0 if it is invalid, and `undefined` if it is absent. */
function countOf(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const count = Number(text);
  return Number.isInteger(count) && count > 0 ? count : 0;
}

async function chaosRun(values: {
  readonly minutes: string;
  readonly seed?: string | undefined;
  readonly faults?: string | undefined;
  readonly plain: boolean;
  readonly json: boolean;
}): Promise<number> {
  const [minutes, seed] = [Number(values.minutes), Number(values.seed ?? 1)];
  const only = values.faults?.split(",");
  const unknown = only?.find((name) => !FAULT_NAMES.includes(name));
  if (!(minutes > 0) || !Number.isSafeInteger(seed) || unknown !== undefined) {
    process.stderr.write(
      `usage: chaos --minutes COUNT [--seed NUMBER] [--plain] [--json] [--faults NAME,...], of: ${FAULT_NAMES.join(", ")}\n`,
    );
    return 2;
  }
  const result = await runChaos({
    minutes,
    seed,
    isPlain: values.plain,
    ...(only === undefined ? {} : { only }),
    onProgress: (line) => process.stderr.write(`${line}\n`),
  });
  process.stdout.write(values.json ? `${JSON.stringify(result)}\n` : `${renderChaos(result).join("\n")}\n`);
  return result.rows.length > 0 && result.rows.every(isRowKept) ? 0 : 1;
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
  const columns = [
    { title: "fault" },
    { title: "nodes" },
    ...titles.map((title) => ({ title, align: "right" as const })),
    { title: "kept" },
  ];
  const cells = rows.map(chaosCells);
  const kept = columns.length - 1;
  return [
    "",
    `seed ${seed}${obstacle === undefined ? "" : `, plain processes: ${obstacle}`}`,
    ...renderTable(columns, cells, {
      paint: (look, text) => styleText(look, text),
      look: (row, column) => (column === kept && cells[row]?.[kept] === "NO" ? "red" : undefined),
    }),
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
  const columns = [
    { title: "scenario" },
    { title: "check" },
    { title: "seen", align: "right" as const },
    { title: "at most", align: "right" as const },
    { title: "kept" },
  ];
  return [
    "",
    ...renderTable(columns, rows, {
      paint: (look, text) => styleText(look, text),
      look: (row, column) => (column === 4 && rows[row]?.[4] === "NO" ? "red" : undefined),
    }),
    ...results.flatMap((result) =>
      result.failures.slice(0, 5).map((line) => `  ${result.scenario}: ${line}`),
    ),
    "",
    ...verdictLines(results),
  ];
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
  process.exitCode = await main();
} catch (error) {
  process.stderr.write(
    `The run could not go on: ${error instanceof Error ? error.message : String(error)}\n`,
  );
  process.exitCode = 1;
}
