// How much work are a join, a removal, a death and a restart for each node?
//
// Three nodes serve gets and sets at a fixed rate. For each phase, the benchmark reports the CPU time of each
// node's main thread and of V8's helper threads, and how often V8 optimized and deoptimized a function.
// Baseline: the calm phase. Ideal: the other phases cost only the copied entries more. Needs Linux.
//
// Run with `npm run bench -- ring-work [--keys N] [--rate N] [--events join,remove,kill,restart]`.
// `--command` takes another build's dist/src/cli/main.js. Each `--flags="..."` gives V8 flags to the next
// node, so that one run compares up to three settings under the same load.

import { mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { oneOf, parsePositiveInteger } from "../../src/benchmarks/arguments.ts";
import { connect } from "../../src/index.ts";
import type { LocalNode } from "../../src/local/cluster-record.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";
import { commandFile } from "../../src/local/node-process.ts";
import type { NodeHost } from "../../src/local/state-directory.ts";
import { callAtRate } from "../lib/call-at-rate.ts";

const EVENTS = ["calm", "join", "remove", "kill", "restart"] as const;
const CALM_MS = 15_000;
/** A phase includes the cleanup and the compilation that follow its event. */
const AFTERMATH_MS = 3_000;
const FILL_BATCH = 200;
const VALUE = "v".repeat(100);
const COLUMNS = ["main ms", "helpers ms", "optimized", "deoptimized"] as const;

type Work = Record<(typeof COLUMNS)[number], number>;

const { values } = parseArgs({
  options: {
    keys: { type: "string", default: "50000" },
    rate: { type: "string", default: "2000" },
    events: { type: "string", default: "join,remove" },
    command: { type: "string", default: commandFile() },
    flags: { type: "string", multiple: true, default: [] },
  },
});
const keys = parsePositiveInteger("--keys", values.keys);
const rate = parsePositiveInteger("--rate", values.rate);
const events = values.events.split(",").map((event) => oneOf("--events", event, EVENTS));

function tracedHost(index: number): NodeHost {
  const script = `exec "$0" --trace-opt --trace-deopt ${values.flags[index] ?? ""} "$@"`;
  return { host: "127.0.0.1", launcher: ["sh", "-c", script] };
}

const cluster = await LocalCluster.start({
  stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-ring-work-")),
  places: [0, 1, 2].map(tracedHost),
  basePort: 0,
  command: values.command,
});
const ACTIONS: Record<(typeof EVENTS)[number], () => Promise<unknown>> = {
  calm: () => sleep(CALM_MS),
  join: () => cluster.add({ place: tracedHost(3) }).then(() => cluster.untilSafe()),
  remove: () => cluster.remove("node-4"),
  kill: () => cluster.kill("node-2").then(() => cluster.untilDead("node-2")),
  restart: () => cluster.restart("node-2").then(() => cluster.untilSafe()),
};
/** Where a restarted node's output begins in its log. */
const logStarts = new Map<string, number>();

function logOf(name: string): string {
  return readFileSync(cluster.logFile(name), "latin1");
}

/** The work of the node's process since it started. */
function workOf({ name, pid }: LocalNode): Work {
  const cpuMs = (thread: string): number =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10) / 1e6;
  const helpers = readdirSync(`/proc/${pid}/task`).filter((thread) => thread !== `${pid}`);
  const log = logOf(name).slice(logStarts.get(name));
  return {
    "main ms": cpuMs(`${pid}`),
    "helpers ms": helpers.reduce((sum, thread) => sum + cpuMs(thread), 0),
    optimized: log.split("[completed compiling").length - 1,
    deoptimized: log.split("[bailout").length - 1,
  };
}

/** The functions that were deoptimized most often, on all nodes together. */
function mostDeoptimized(): string[] {
  const counts = new Map<string, number>();
  for (const { name } of cluster.nodes())
    for (const [, reason, where] of logOf(name).matchAll(
      /\[bailout .*?reason: (.*?)\): .*?<JSFunction (\S+)/g,
    ))
      counts.set(`${where}: ${reason}`, 1 + (counts.get(`${where}: ${reason}`) ?? 0));
  return [...counts]
    .sort((a, b) => b[1] - a[1])
    .slice(0, 5)
    .map(([what, count]) => `  ${count} ${what}`);
}

/** Prints each node's work since `before`, and returns the new readings by pid. */
function report(title: string, before?: ReadonlyMap<LocalNode["pid"], Work>): Map<LocalNode["pid"], Work> {
  console.log(title);
  return new Map(
    cluster.runningNodes().map((node) => {
      const work = workOf(node);
      const cells = COLUMNS.map((column) => work[column] - (before?.get(node.pid)?.[column] ?? 0));
      console.log(`  ${node.name}${cells.map((cell) => cell.toFixed(0).padStart(12)).join("")}`);
      return [node.pid, work];
    }),
  );
}

try {
  await cluster.untilSafe();
  const cache = await connect(cluster.url());
  for (let first = 0; first < keys; first += FILL_BATCH) {
    const length = Math.min(FILL_BATCH, keys - first);
    await cache.setMany(Array.from({ length }, (_, index) => [`key:${first + index}`, VALUE] as const));
  }
  const make = (index: number): Promise<unknown> => {
    const key = `key:${Math.floor(Math.random() * keys)}`;
    return index % 4 === 0 ? cache.set(key, VALUE) : cache.get(key);
  };
  console.log(`Node.js ${process.version}, ${keys} keys, ${rate} calls a second`);
  console.log(`        ${COLUMNS.map((column) => column.padStart(12)).join("")}`);
  let readings = report("start and fill");
  for (const event of ["calm", ...events] as const) {
    if (event === "restart") logStarts.set("node-2", logOf("node-2").length);
    const ending = new AbortController();
    const calls = callAtRate({ ms: Number.POSITIVE_INFINITY, rate, make, signal: ending.signal });
    const startMs = performance.now();
    await ACTIONS[event]();
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
    await sleep(AFTERMATH_MS);
    ending.abort();
    readings = report(
      `${event}: ${seconds} s, failed calls ${JSON.stringify((await calls).failed)}`,
      readings,
    );
  }
  report("total");
  console.log(["most often deoptimized", ...mostDeoptimized()].join("\n"));
  await cache.close();
} finally {
  await cluster.destroy();
}
