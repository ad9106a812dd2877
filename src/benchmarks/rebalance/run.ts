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

import { formatDuration } from "../../base/text/units.ts";
import { serveParent, startCommandChild } from "../child.ts";
import { describeEnvironment } from "../environment.ts";
import type { SUBJECT_NAMES } from "../load/client-interface.ts";
import { percentOf, tell, withProgress } from "../progress.ts";
import { maybeSaveChart } from "../svg.ts";
import { svgChart, terminalChart } from "./chart.ts";
import { startRedis, whyRedisUnavailable } from "./redis.ts";
import { isClean, renderMoves, renderPhases, renderVerdicts } from "./report.ts";
import { startRinghold } from "./ringhold.ts";
import { runScenario, type SubjectResult } from "./scenario.ts";
import type { Step, SubjectOptions } from "./system-under-test.ts";

type SubjectName = (typeof SUBJECT_NAMES)[number];

interface Settings extends SubjectOptions {
  readonly rate: number;
  readonly steps: readonly Step[];
  readonly quietMs: number;
  readonly subjects: readonly SubjectName[];
  readonly svgFile: string;
  readonly isJson: boolean;
}

/** Runs `ringhold bench rebalance`. Returns false if Ringhold failed a call, missed a key or lost a write. */
export async function runRebalance(settings: Settings): Promise<boolean> {
  const results: SubjectResult[] = [];
  const { keys, valueBytes, rate, nodes, zones } = settings;
  const subjects = settings.subjects.filter((name) => canRun(name, settings));
  for (const name of subjects)
    results.push(await (subjects.length === 1 ? runSubject : runInChildProcess)(name, settings));
  const title = `${keys} keys of ${valueBytes} bytes, ${rate} calls a second, ${nodes} nodes${zones === undefined ? "" : ` in ${zones} zones`}: ${settings.steps.join(", ")}`;
  process.stdout.write(
    settings.isJson
      ? `${JSON.stringify({ environment: describeEnvironment(), settings, results })}\n`
      : text(results, title, settings),
  );
  if (results.length > 0 && settings.svgFile !== "") maybeSaveChart(svgChart(results, title), settings);
  const own = results.find(({ subject }) => subject === "Ringhold");
  return own === undefined || isClean(own);
}

/** Says at once why a system is skipped, so that the user need not wait for the others to learn it. */
function canRun(name: SubjectName, settings: Settings): boolean {
  if (name === "ringhold") return true;
  const obstacle = whyRedisUnavailable({ ...settings, isAtomic: name === "valkey-atomic" });
  if (obstacle !== undefined) tell(`Skipping ${name === "redis" ? "Redis Cluster" : name}: ${obstacle}`);
  return obstacle === undefined;
}

/** Benchmarks one system in a new process, so that garbage left by an earlier run cannot slow it down. */
async function runInChildProcess(name: SubjectName, settings: Settings): Promise<SubjectResult> {
  await using child = startCommandChild<{ runSubject: typeof runSubject }>("subject");
  return await child.ask("runSubject", name, settings);
}

/** The entry point of that process. */
export function serveSubject(): void {
  serveParent({ runSubject });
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
    // Redis has no replicas here, so a killed master's keys are lost, and there is no recovery to measure.
    const steps = settings.steps.filter((step) => name === "ringhold" || !["kill", "restart"].includes(step));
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
