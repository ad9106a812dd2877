// Can three nodes under a CPU quota serve every call as soon as they are ready?
//
// Each node runs in its own cgroup, as in a container with a CPU limit. One is killed and restarted. The load
// is 80 % gets, 15 % sets and 5 % increments at a fixed rate, with the default timeout. Goals with the
// default options: no failed call, a p99 latency of at most 150 ms in every phase, and ready within 15 s.
//
// Needs Linux, and root to create cgroups. Run with `npm run bench -- quota --help`.

import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { Prng } from "../src/base/hashing/prng.ts";
import { describeEnvironment } from "../src/benchmarks/environment.ts";
import { flag, POSITIVE, readFlags, seconds, text } from "../src/benchmarks/flags.ts";
import { drive } from "../src/benchmarks/load/load-driver.ts";
import { describeFailures, summarize } from "../src/benchmarks/load/measurement.ts";
import { killAll } from "../src/benchmarks/peers/start-servers.ts";
import { type CpuStatus, throttledShare } from "../src/core/status.ts";
import { type Cache, connect } from "../src/index.ts";
import { findFreePorts } from "../src/local/free-port.ts";
import { httpGet } from "../src/local/node-http.ts";
import { commandFile } from "../src/local/node-process.ts";
import { waitFor } from "../src/local/wait.ts";
import { readCpuStatus } from "../src/server/resources/cpu-quota.ts";

const PERIOD_MICROS = 100_000;
const KEYS = 5_000;
const VALUE = { id: 1, name: "x".repeat(200), roles: ["a", "b"] };
const IS_VERSION_1 = existsSync("/sys/fs/cgroup/cpu/cpu.cfs_quota_us");

const {
  cpu: cores,
  rate,
  phase,
  command,
} = readFlags("npm run bench -- quota", {
  cpu: flag("cores for each node", POSITIVE, "0.25"),
  rate: flag("calls a second", POSITIVE, "1000"),
  phase: flag("length of each phase", seconds(), "8"),
  command: flag("the built command to run", text("file"), commandFile()),
});
const prng = new Prng(1);
const addresses = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
const groups: string[] = [];
const nodes: ChildProcess[] = [];

function createGroup(): void {
  const folder = `/sys/fs/cgroup${IS_VERSION_1 ? "/cpu" : ""}/ringhold-bench-${process.pid}-${groups.length}`;
  const quotaMicros = Math.round(cores * PERIOD_MICROS);
  mkdirSync(folder);
  groups.push(folder);
  if (IS_VERSION_1) writeFileSync(`${folder}/cpu.cfs_quota_us`, `${quotaMicros}`);
  else writeFileSync(`${folder}/cpu.max`, `${quotaMicros} ${PERIOD_MICROS}`);
}

/** Starts a node from a shell that joins the cgroup first, so that the CPU quota covers all of startup. */
function startNode(index: number): void {
  const node = [command, "node", "--listen", addresses[index]!, "--join", addresses.join(",")];
  const script = 'echo $$ > "$0/cgroup.procs" && exec "$@"';
  nodes[index] = spawn("sh", ["-c", script, groups[index]!, process.execPath, ...node], { stdio: "ignore" });
}

async function cleanUp(): Promise<void> {
  await killAll(nodes);
  for (const folder of groups.splice(0)) rmdirSync(folder);
}

async function untilReady(address: string): Promise<void> {
  const isReady = async () => (await httpGet(address, "/readyz").catch(() => undefined))?.status === 200;
  await waitFor(isReady, { what: `${address} to be ready`, timeoutMs: 120_000, intervalMs: 100 });
}

function call(cache: Cache): Promise<unknown> {
  const [key, kind] = [`k:${prng.below(KEYS)}`, prng.below(100)];
  if (kind < 80) return cache.get(key);
  return kind < 95 ? cache.set(key, VALUE) : cache.increment(`n${key}`);
}

function readCounters(): CpuStatus[] {
  return groups.map((folder) => readCpuStatus({ cores, folder }));
}

async function runPhase(name: string, cache: Cache): Promise<void> {
  const before = readCounters();
  const sample = await drive({ ms: phase, rate, make: () => call(cache) });
  const { p50Ms, p99Ms, wrong, failures } = summarize([sample]);
  const throttled = readCounters().map((after, at) => Math.round(100 * throttledShare(before[at]!, after)));
  const [p50, p99] = [p50Ms, p99Ms].map((ms) => ms.toFixed(1).padStart(6));
  if (wrong > 0) process.exitCode = 1;
  const outcome = `failed: ${describeFailures(failures) || "none"} of ${sample.calls}`;
  console.log(
    `${name.padEnd(16)} p50 ${p50} ms, p99 ${p99} ms, throttled ${throttled.join("/")} %, ${outcome}`,
  );
}

async function runScenario(): Promise<void> {
  const startMs = performance.now();
  for (const index of addresses.keys()) startNode(index);
  await Promise.all(addresses.map(untilReady));
  console.log(`ready after ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
  await using cache = await connect({ seeds: addresses });
  for (const name of ["from ready", "next", "warm"]) await runPhase(name, cache);
  const killed = killAll([nodes[1]!]);
  await runPhase("one killed", cache);
  await killed;
  startNode(1);
  for (const name of ["it starts again", "after that"]) await runPhase(name, cache);
}

console.log(`${describeEnvironment()}; ${cores} cores a node, ${rate} calls a second`);
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => cleanUp().then(() => process.exit(1)));
try {
  for (const _ of addresses) createGroup();
  await runScenario();
} finally {
  await cleanUp();
}
