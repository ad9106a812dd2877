// Can three nodes under a CPU quota serve every call as soon as they are ready?
//
// Each node runs in its own cgroup, as in a container with a CPU limit. One is killed and restarted. The load
// is 80 % gets, 15 % sets and 5 % increments at a fixed rate, with the default timeout. Goals with the
// default options: no failed call, a p99 latency of at most 150 ms in every phase, and ready within 15 s.
//
// Needs Linux, and root to create cgroups.
// Run with `npm run bench -- quota [--cpu 0.25] [--rate 1000] [--phase SECONDS] [--command OTHER/main.js]`.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { parseArgs } from "node:util";
import { Prng } from "../src/base/hashing/prng.ts";
import { parsePositive, parseSecondsAsMs } from "../src/benchmarks/arguments.ts";
import { type CpuStatus, throttledShare } from "../src/core/status.ts";
import { type Cache, connect } from "../src/index.ts";
import { findFreePorts } from "../src/local/free-port.ts";
import { httpGet } from "../src/local/node-http.ts";
import { commandFile } from "../src/local/node-process.ts";
import { waitFor } from "../src/local/wait.ts";
import { readCpuStatus } from "../src/server/resources/cpu-quota.ts";
import { callAtRate } from "./lib/call-at-rate.ts";

const PERIOD_MICROS = 100_000;
const KEYS = 5_000;
const VALUE = { id: 1, name: "x".repeat(200), roles: ["a", "b"] };
const IS_VERSION_1 = existsSync("/sys/fs/cgroup/cpu/cpu.cfs_quota_us");

const { values } = parseArgs({
  options: {
    cpu: { type: "string", default: "0.25" },
    rate: { type: "string", default: "1000" },
    phase: { type: "string", default: "8" },
    command: { type: "string", default: commandFile() },
  },
});
const cores = parsePositive("cpu", values.cpu);
const phase = { ms: parseSecondsAsMs("phase", values.phase), rate: parsePositive("rate", values.rate) };
const prng = new Prng(1);
const addresses = (await findFreePorts(3)).map((port) => `127.0.0.1:${port}`);
const groups: string[] = [];
const nodes: ChildProcess[] = [];

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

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
  const node = [values.command, "node", "--listen", addresses[index]!, "--join", addresses.join(",")];
  const script = 'echo $$ > "$0/cgroup.procs" && exec "$@"';
  nodes[index] = spawn("sh", ["-c", script, groups[index]!, process.execPath, ...node], { stdio: "ignore" });
}

async function kill(node: ChildProcess): Promise<void> {
  if (node.kill("SIGKILL")) await once(node, "exit");
}

async function cleanUp(): Promise<void> {
  await Promise.all(nodes.map(kill));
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
  const load = { ...phase, make: () => call(cache) };
  const { times, failed } = await callAtRate(load);
  const throttled = readCounters().map((after, at) => Math.round(100 * throttledShare(before[at]!, after)));
  const [p50, p99] = [50, 99].map((percent) => times.percentileMs(percent).toFixed(1).padStart(6));
  const failures = Object.entries(failed).map(([code, count]) => `${count} ${code}`);
  if (failures.length > 0) process.exitCode = 1;
  const outcome = `failed: ${failures.join(", ") || "none"} of ${times.count}`;
  print(`${name.padEnd(16)} p50 ${p50} ms, p99 ${p99} ms, throttled ${throttled.join("/")} %, ${outcome}`);
}

async function runScenario(): Promise<void> {
  const startMs = performance.now();
  for (const index of addresses.keys()) startNode(index);
  await Promise.all(addresses.map(untilReady));
  print(`ready after ${((performance.now() - startMs) / 1_000).toFixed(1)} s`);
  const cache = await connect(`ringhold://${addresses.join(",")}`);
  try {
    for (const name of ["from ready", "next", "warm"]) await runPhase(name, cache);
    const killed = kill(nodes[1]!);
    await runPhase("one killed", cache);
    await killed;
    startNode(1);
    for (const name of ["it starts again", "after that"]) await runPhase(name, cache);
  } finally {
    await cache.close();
  }
}

print(`${cpus()[0]?.model}, Node ${process.version}; ${cores} cores a node, ${values.rate} calls a second`);
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => cleanUp().then(() => process.exit(1)));
try {
  for (const _ of addresses) createGroup();
  await runScenario();
} finally {
  await cleanUp();
}
