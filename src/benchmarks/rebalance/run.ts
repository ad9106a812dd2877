// Rebalance benchmark. Question: how long does a ring change take, and what does it cost callers? A fresh
// local cluster of real processes is filled and put under a steady open-loop load while nodes are added and
// removed. Baseline: the same scenario on Redis Cluster (`redis-cli --cluster rebalance`), if installed, and
// on Valkey with atomic slot migration.
// Ideal: only the keys that a new node must store move, no call fails, no read misses an existing key, no
// acknowledged write is lost, and latency does not change.
//
// By default Ringhold stores three copies of each key and Redis Cluster stores one, so Ringhold moves three
// times as many bytes. For a fair comparison, use the report's `copies/s` column or `--copies 1`. Servers and
// load share one machine, so absolute figures apply to that machine only.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { parseArgs } from "node:util";
import { formatDuration } from "../../base/text/units.ts";
import { commandFile } from "../../local/node-process.ts";
import {
  oneOf,
  parseNodeCount,
  parsePositiveInteger,
  parseReplicas,
  parseSecondsAsMs,
  parseSize,
  tell,
} from "../arguments.ts";
import { endingWithThisProcess } from "../leftovers.ts";
import { maybeSaveChart } from "../svg.ts";
import { REBALANCE_USAGE } from "../usage.ts";
import { svgChart, terminalChart } from "./chart.ts";
import { describeEnvironment } from "./environment.ts";
import { percentOf, withProgress } from "./progress.ts";
import { startRedis, whyRedisUnavailable } from "./redis.ts";
import { isClean, renderMoves, renderPhases, renderVerdicts } from "./report.ts";
import { startRinghold } from "./ringhold.ts";
import { runScenario, type SubjectResult } from "./scenario.ts";
import { checkSteps, parseStep } from "./steps.ts";
import type { Step, SubjectOptions } from "./system-under-test.ts";

const SUBJECTS = ["ringhold", "redis", "valkey-atomic"] as const;
type SubjectName = (typeof SUBJECTS)[number];

interface Settings extends SubjectOptions {
  readonly rate: number;
  readonly steps: readonly Step[];
  readonly quietMs: number;
  readonly subjects: readonly SubjectName[];
  readonly svgFile: string;
  readonly isJson: boolean;
}

/** Runs the benchmark. Returns exit code 1 if Ringhold failed a call, missed a key or lost a write. */
export async function runRebalance(args: readonly string[]): Promise<number> {
  try {
    return await runWith(args);
  } catch (error) {
    tell(`The benchmark failed: ${error instanceof Error ? error.message : String(error)}`);
    return 1;
  }
}

async function runWith(args: readonly string[]): Promise<number> {
  const settings = readSettings(args);
  if (settings === undefined) {
    process.stderr.write(REBALANCE_USAGE);
    return 2;
  }
  const results: SubjectResult[] = [];
  const { keys, valueBytes, rate, nodes, zones } = settings;
  const subjects = settings.subjects.filter((name) => canRun(name, settings));
  // With the counts as plain numbers, a child does not repeat a note on how they were read.
  const childArgs = [...args, "--keys", `${keys}`, "--rate", `${rate}`];
  for (const name of subjects)
    results.push(
      await (subjects.length === 1 ? runSubject(name, settings) : runInChildProcess(name, childArgs)),
    );
  const title = `${keys} keys of ${valueBytes} bytes, ${rate} calls a second, ${nodes} nodes${zones === undefined ? "" : ` in ${zones} zones`}: ${settings.steps.join(", ")}`;
  process.stdout.write(
    settings.isJson
      ? `${JSON.stringify({ environment: describeEnvironment(), settings, results })}\n`
      : text(results, title, settings),
  );
  if (results.length > 0 && settings.svgFile !== "") maybeSaveChart(svgChart(results, title), settings);
  const own = results.find(({ subject }) => subject === "Ringhold");
  return own === undefined || isClean(own) ? 0 : 1;
}

/** Says at once why a system is skipped, so that the user need not wait for the others to learn it. */
function canRun(name: SubjectName, settings: Settings): boolean {
  if (name === "ringhold") return true;
  const obstacle = whyRedisUnavailable({ ...settings, isAtomic: name === "valkey-atomic" });
  if (obstacle !== undefined) tell(`Skipping ${name === "redis" ? "Redis Cluster" : name}: ${obstacle}`);
  return obstacle === undefined;
}

/** Benchmarks one system in a new process, so that garbage left by an earlier run cannot slow it down. */
async function runInChildProcess(name: SubjectName, args: readonly string[]): Promise<SubjectResult> {
  const own = ["--only", name, "--json", "--svg", ""];
  const child = spawn(process.execPath, [commandFile(), "bench", "rebalance", ...args, ...own], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    output += text;
  });
  await once(endingWithThisProcess(child), "close");
  if (!output.startsWith("{"))
    throw new Error(`the benchmark process for ${name} exited without printing a result`);
  return (JSON.parse(output) as { results: [SubjectResult] }).results[0];
}

async function runSubject(name: SubjectName, settings: Settings): Promise<SubjectResult> {
  let stage = `Starting ${name}`;
  const starting =
    name === "ringhold"
      ? startRinghold(settings, (share) => {
          stage = `Ringhold: filling the memory, ${percentOf(share)}`;
        })
      : startRedis({ ...settings, isAtomic: name === "valkey-atomic" });
  const subject = await withProgress(starting, { describe: () => stage, print: tell });
  const onInterrupt = (): void => {
    subject.stop().finally(() => process.exit(130));
  };
  process.once("SIGINT", onInterrupt).once("SIGTERM", onInterrupt);
  try {
    tell(`${subject.name}: ${settings.nodes} nodes ready (${subject.description})`);
    const steps = settings.steps.filter((step) => subject.can(step));
    if (steps.length < settings.steps.length)
      tell(`${subject.name}: skipping the steps kill and restart, which need replicas`);
    return await runScenario(subject, { ...settings, steps, onProgress: tell });
  } finally {
    process.off("SIGINT", onInterrupt).off("SIGTERM", onInterrupt);
    await subject.stop();
  }
}

function text(results: readonly SubjectResult[], title: string, { callTimeoutMs }: Settings): string {
  const warnings = results.flatMap(({ subject, warning }) => (warning ? `${subject}: ${warning}` : []));
  const blocks = [
    [
      describeEnvironment(),
      title,
      ...results.map(({ subject, description }) => `${subject}: ${description}`),
    ],
    renderMoves(results),
    [...renderPhases(results), `A call counts as failed after ${formatDuration(callTimeoutMs)} (--timeout).`],
    [...renderVerdicts(results), ...warnings],
    terminalChart(results),
  ];
  return `\n${blocks.map((lines) => `${lines.join("\n")}\n`).join("\n")}\n`;
}

function readSettings(args: readonly string[]): Settings | undefined {
  const options = {
    keys: { type: "string", default: "1000000" },
    "value-bytes": { type: "string", default: "100" },
    nodes: { type: "string", default: "3" },
    zones: { type: "string" },
    replicas: { type: "string" },
    copies: { type: "string" },
    rate: { type: "string", default: "2000" },
    steps: { type: "string", default: "add,remove" },
    "quiet-seconds": { type: "string", default: "8" },
    full: { type: "string" },
    timeout: { type: "string", default: "1" },
    only: { type: "string", default: SUBJECTS.join(",") },
    svg: { type: "string", default: "rebalance.svg" },
    json: { type: "boolean", default: false },
  } as const;
  try {
    const { values } = parseArgs({ args: [...args], options });
    const settings: Settings = {
      keys: parsePositiveInteger("keys", values.keys),
      valueBytes: parseSize("value-bytes", values["value-bytes"]),
      nodes: parseNodeCount(values.nodes),
      zones: values.zones === undefined ? undefined : parsePositiveInteger("zones", values.zones),
      copies: parseReplicas(values.replicas ?? values.copies),
      rate: parsePositiveInteger("rate", values.rate),
      steps: values.steps.split(",").map(parseStep),
      quietMs: parseSecondsAsMs("quiet-seconds", values["quiet-seconds"]),
      subjects: values.only.split(",").map((name) => oneOf("only", name.trim(), SUBJECTS)),
      svgFile: values.svg,
      isJson: values.json,
      callTimeoutMs: Math.ceil(parseSecondsAsMs("timeout", values.timeout)),
      fullBytes: values.full === undefined ? undefined : parseSize("full", values.full),
    };
    checkSteps(settings);
    return settings;
  } catch (error) {
    tell(error instanceof Error ? error.message : String(error));
    return undefined;
  }
}
