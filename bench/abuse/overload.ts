// How does a cluster behave under three times the load that it can serve?
//
// The benchmark finds the cluster's capacity, offers three times that rate, and then drops to a tenth of the
// capacity. Goodput is the rate of successful calls.
//
// Baseline: the capacity. Ideal: goodput stays at the capacity, excess calls are rejected at once, and no
// node is declared dead. Goals: goodput of at least 80 % of the capacity, rejections within 50 ms, no node
// left suspected, and a normal p99 latency within 2 s after the overload.
//
// Nodes and callers run on separate halves of the cores, so that the callers' CPU use does not lower the
// goodput. With `--shared`, they compete for all cores.
//
// `--peer` measures ioredis on one Valkey server instead, with the same timeout. That client queues without
// a bound, so keep the run short.
//
// Run with `npm run bench -- overload --seconds 60`.

import { parseArgs } from "node:util";
import { startRedisServers, startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";
import { residentBytesOf } from "../../src/io/os/os-process.ts";
import { httpGet } from "../../src/local/node-http.ts";
import { keepTo } from "../lib/cores.ts";
import { type Callers, type PhaseReport, startCallers } from "./overload/callers.ts";
import { findCapacity, goodputOf, most, sum, together } from "./overload/goodput.ts";

const { values } = parseArgs({
  options: {
    nodes: { type: "string", default: "3" },
    seconds: { type: "string", default: "60" },
    times: { type: "string", default: "3" },
    callers: { type: "string", default: "2" },
    sets: { type: "string", default: "0.5" },
    shared: { type: "boolean", default: false },
    peer: { type: "boolean", default: false },
    json: { type: "boolean", default: false },
  },
});

const QUIET_MS = 4_000;
const AFTER_MS = 6_000;
/**
 * Latency counts as normal again once the p99 is at most this multiple of the p99 before the overload, plus
 * `NORMAL_MS` for scheduling jitter.
 */
const NORMAL_FACTOR = 1.5;
const NORMAL_MS = 5;

function failures(reports: readonly PhaseReport[]): Record<string, number> {
  const all: Record<string, number> = {};
  for (const { failed } of reports) {
    for (const [code, count] of Object.entries(failed)) all[code] = (all[code] ?? 0) + count;
  }
  return all;
}

/** Reads a metric from every node, and returns its sum. */
async function metric(addresses: readonly string[], pattern: RegExp): Promise<number> {
  let total = 0;
  for (const address of addresses) {
    const { body } = await httpGet(address, "/metrics", { timeoutMs: 5_000 });
    for (const line of body.split("\n")) {
      if (!pattern.test(line)) continue;
      total += Number(line.slice(line.lastIndexOf(" ") + 1));
    }
  }
  return total;
}

function residentMbMax(pids: readonly number[]): number {
  return Math.round(Math.max(...pids.map((pid) => residentBytesOf(pid))) / 1_048_576);
}

const DEATHS = /^ringhold_member_liveness_changes_total\{liveness="dead"\}/;
const SUSPICIONS = /^ringhold_member_liveness_changes_total\{liveness="suspect"\}/;
const REFUSALS = /^ringhold_requests_total\{.*outcome="ERR_OVERLOADED"\}/;

/**
 * Returns the milliseconds after which the p99 latency of every 250 ms interval stays within `boundMs`, or
 * `undefined` if it never does.
 */
function normalAfterMs(reports: readonly PhaseReport[], boundMs: number): number | undefined {
  const length = Math.max(...reports.map(({ quarters }) => quarters.length));
  let normal: number | undefined;
  for (let index = length - 2; index >= 0; index--) {
    const isNormal = reports.every(({ quarters }) => (quarters[index]?.p99Ms ?? 0) <= boundMs);
    if (!isNormal) break;
    normal = index;
  }
  return normal === undefined ? undefined : normal * 250;
}

async function main(): Promise<void> {
  const sets = Number(values.sets);
  const seconds = Number(values.seconds);
  const areApart = !values.shared && keepTo("first");
  const servers = values.peer
    ? await startRedisServers(1)
    : await startRingholdNodes(Number(values.nodes), ["--memory", "256mb"]);
  const url = `${values.peer ? "redis" : "ringhold"}://${servers.addresses.join()}`;
  const nodes = values.peer ? [] : servers.addresses;
  const callers: Callers[] = [];
  try {
    for (let index = 0; index < Number(values.callers); index++)
      callers.push(await startCallers(url, areApart));
    const capacity = await findCapacity(callers, { sets });
    const quiet = await together(callers, { ms: QUIET_MS, rate: capacity / 10, sets });
    const before = [await metric(nodes, DEATHS), await metric(nodes, SUSPICIONS)];
    const over = await together(callers, {
      ms: seconds * 1_000,
      rate: capacity * Number(values.times),
      sets,
    });
    const callersResidentMbMax = residentMbMax(callers.map(({ pid }) => pid));
    const after = await together(callers, { ms: AFTER_MS, rate: capacity / 10, sets });
    const later = [await metric(nodes, DEATHS), await metric(nodes, SUSPICIONS)];
    const refusedByNodes = await metric(nodes, REFUSALS);
    const quietP99Ms = most(quiet, ({ p99Ms }) => p99Ms);
    const refused = sum(over, ({ refused: count }) => count);
    const result = {
      areApart,
      capacityPerSecond: Math.round(capacity),
      quietP99Ms,
      offeredPerSecond: Math.round(sum(over, ({ made }) => made) / seconds),
      goodputShare: goodputOf(over, seconds * 1_000) / capacity,
      goodputP50Ms: most(over, ({ p50Ms }) => p50Ms),
      goodputP99Ms: most(over, ({ p99Ms }) => p99Ms),
      refused,
      refusedByNodes: refusedByNodes,
      refusalP99Ms: most(over, ({ refusalP99Ms }) => refusalP99Ms),
      refusalMaxMs: most(over, ({ refusalMaxMs }) => refusalMaxMs),
      refusedLateShare: sum(over, ({ refusedLate }) => refusedLate) / Math.max(1, refused),
      otherFailures: failures(over),
      failuresAfter: { ...failures(after), refused: sum(after, ({ refused: count }) => count) },
      deaths: later[0]! - before[0]!,
      suspicions: later[1]! - before[1]!,
      normalAfterMs: normalAfterMs(after, quietP99Ms * NORMAL_FACTOR + NORMAL_MS),
      residentMbMax: residentMbMax(servers.pids),
      callersResidentMbMax,
    };
    process.stdout.write(`${JSON.stringify(result, undefined, values.json ? 0 : 2)}\n`);
  } finally {
    for (const each of callers) each.stop();
    await servers.stop();
  }
}

await main();
