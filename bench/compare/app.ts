// What does a typical call cost an application, compared with Redis clients?
//
// Values are objects, and one to eight calls are in flight. Ringhold runs three nodes, with three copies of
// each key. Baseline: the better of ioredis and node-redis, with JSON, on one Valkey server. Ideal: bare
// Node.js sockets to three servers. The paced rows make 200 calls a second, so no batch forms.
//
// Every measurement has a new client process and new servers, so that its first seconds show the cost before
// V8 has optimized the code. The clients take turns, and each figure is the median of the rounds.
//
// Needs Linux, for /proc. Run with `npm run bench -- app --help`.

import { execFile, execFileSync } from "node:child_process";
import { cpus } from "node:os";
import { fileURLToPath } from "node:url";
import { parseArgs, promisify } from "node:util";
import { findRedis, NO_REDIS } from "../../src/benchmarks/peers/find-redis-server.ts";
import {
  type Servers,
  startRedisServers,
  startRingholdNodes,
} from "../../src/benchmarks/peers/start-servers.ts";
import { median } from "../lib/median.ts";
import { startEchoServers } from "./app/bare-sockets.ts";
import type { Cost, Result, Task } from "./app/caller.ts";
import type { ClientName } from "./app/clients.ts";
import { ROWS, type Row } from "./app/workloads.ts";

const HELP = `Usage: npm run bench -- app [options]

  --only A,B     rows: ${ROWS.map(({ name }) => name).join(", ")}
  --rounds N     turns of every contender (default 3); a round of all rows takes about five minutes
  --warmup S     seconds of the same calls before the warm measurement (default 6)
  --seconds S    duration of the warm measurement (default 1)

The peer is the server that VALKEY_SERVER names, or else valkey-server or redis-server from the PATH.`;

const COLD_MS = 2_500;
/** The warm-up of the bare-socket baseline is short, because it has little code for V8 to optimize. */
const SOCKETS_WARMUP_MS = COLD_MS;
/** A client process is killed when it exceeds its planned duration by this much. */
const OVERRUN_MS_MAX = 60_000;
const CALLER = fileURLToPath(new URL("./app/caller.js", import.meta.url));

const { values: flags } = parseArgs({
  options: {
    only: { type: "string" },
    rounds: { type: "string", default: "3" },
    warmup: { type: "string", default: "6" },
    seconds: { type: "string", default: "1" },
    help: { type: "boolean", default: false },
  },
});
if (flags.help) {
  console.log(HELP);
  process.exit();
}

const rows = flags.only?.split(",").map(rowNamed) ?? ROWS;
const rounds = Math.ceil(positive("rounds"));
const warmupMs = 1_000 * positive("warmup");
const measureMs = 1_000 * positive("seconds");
const coldMs = Math.min(COLD_MS, warmupMs);
const redis = findRedis();
const peers: readonly ClientName[] = redis === undefined ? [] : ["ioredis", "node-redis"];
/** The results of all rounds, by client and workload. Rows with the same workload share Redis results. */
const results = new Map<string, Result[]>();

function usageError(message: string): never {
  console.error(`${message}\n\n${HELP}`);
  process.exit(2);
}

function rowNamed(name: string): Row {
  return ROWS.find((row) => row.name === name) ?? usageError(`There is no row ${name}`);
}

function positive(flag: "rounds" | "warmup" | "seconds"): number {
  const number = Number(flags[flag]);
  if (number > 0 && Number.isFinite(number)) return number;
  return usageError(`--${flag} must be a number above 0, received ${flags[flag]}`);
}

function ownClientOf({ useRecords }: Row): ClientName {
  return useRecords ? "ringhold+records" : "ringhold";
}

/** Returns the clients to measure for a row. Bare sockets can only model small gets and sets. */
function clientsOf(row: Row): readonly ClientName[] {
  const hasFloor = row.workload.value === "session" && row.workload.operation !== "increment";
  return [ownClientOf(row), ...peers, ...(hasFloor ? (["sockets"] as const) : [])];
}

function cellOf(client: ClientName, { workload }: Row): string {
  return JSON.stringify([client, workload]);
}

function startServers(client: ClientName): Promise<Servers> {
  if (client === "sockets") return startEchoServers();
  return peers.includes(client) ? startRedisServers(1) : startRingholdNodes(3, ["--memory", "1gb"]);
}

async function measure(client: ClientName, { workload }: Row): Promise<Result> {
  const { addresses, pids, stop } = await startServers(client);
  try {
    const ownWarmupMs = client === "sockets" ? Math.min(warmupMs, SOCKETS_WARMUP_MS) : warmupMs;
    const task: Task = { client, workload, addresses, pids, coldMs, warmupMs: ownWarmupMs, measureMs };
    const timeout = warmupMs + measureMs + OVERRUN_MS_MAX;
    const { stdout } = await promisify(execFile)(process.execPath, [CALLER, JSON.stringify(task)], {
      timeout,
    });
    return JSON.parse(stdout) as Result;
  } finally {
    await stop();
  }
}

async function runRound(round: number): Promise<void> {
  for (const row of rows) {
    for (const client of clientsOf(row)) {
      const earlier = results.get(cellOf(client, row)) ?? [];
      if (earlier.length === round) continue;
      const result = await measure(client, row);
      results.set(cellOf(client, row), [...earlier, result]);
      const figures = `${costText(result.warm)} µs, ${Math.round(result.warm.rate)}/s, ${result.failed} failed`;
      console.error(`round ${round}, ${row.name}, ${client}: ${figures}`);
    }
  }
}

function medianCost(client: ClientName, row: Row, phase: "cold" | "warm"): Cost | undefined {
  const costs = results.get(cellOf(client, row))?.map((result) => result[phase]);
  if (costs === undefined) return undefined;
  const of = (field: keyof Cost): number => median(costs.map((cost) => cost[field]));
  return { rate: of("rate"), appMicros: of("appMicros"), serverMicros: of("serverMicros") };
}

function costText(cost: Cost | undefined): string {
  const whole = (micros: number): string => Math.round(micros).toLocaleString("en");
  return cost === undefined ? "" : `${whole(cost.appMicros)} + ${whole(cost.serverMicros)}`;
}

/**
 * Formats a table row. It compares Ringhold's CPU time with that of the cheapest Redis client, and its
 * throughput with that of the fastest.
 */
function cellsOf(row: Row, phase: "cold" | "warm"): readonly string[] {
  // The results exist: every row was measured with Ringhold and with each Redis client in `peers`.
  const own = medianCost(ownClientOf(row), row, phase)!;
  const others = peers.map((name) => ({ name, ...medianCost(name, row, phase)! }));
  const [best] = others.toSorted((left, right) => left.appMicros - right.appMicros);
  return [
    row.title,
    costText(own),
    best === undefined ? "" : `${costText(best)} (${best.name})`,
    costText(medianCost("sockets", row, phase)),
    best === undefined ? "" : (own.appMicros / best.appMicros).toFixed(2),
    best === undefined ? "" : (own.rate / Math.max(...others.map(({ rate }) => rate))).toFixed(2),
  ];
}

function printTable(heading: string, phase: "cold" | "warm"): void {
  const peer = `best peer + ${redis?.product ?? "Valkey"}`;
  const head = ["work", "Ringhold + 3 nodes", peer, "bare sockets", "application CPU ratio", "rate ratio"];
  const body = rows.map((row) => cellsOf(row, phase));
  const widths = head.map((_, column) => Math.max(...[head, ...body].map((cells) => cells[column]!.length)));
  console.log(`\n${heading}\n`);
  for (const cells of [head, widths.map((width) => "-".repeat(width)), ...body])
    console.log(`| ${cells.map((cell, column) => cell.padEnd(widths[column]!)).join(" | ")} |`);
}

const commit = execFileSync("git", ["rev-parse", "--short", "HEAD"], { encoding: "utf8" }).trim();
const machine = `${cpus().length} x ${cpus()[0]?.model}, Node ${process.version}, commit ${commit}`;
console.log(`${machine}, ${redis?.title ?? "no peer"}, medians of ${rounds} round(s)`);
if (redis === undefined) console.log(`The peers are left out: ${NO_REDIS}`);
else if (redis.product !== "Valkey") console.log(`The peer is ${redis.title}, not Valkey: see --help`);
for (let round = 1; round <= rounds; round++) await runRound(round);

console.log(
  "\nMicroseconds of CPU time per call: application + servers. Ratios are Ringhold to the best peer.",
);
printTable(`Warm: after ${warmupMs / 1_000} s of the same calls`, "warm");
printTable(`Cold: the first ${coldMs / 1_000} s of a new client on new servers`, "cold");
const failed = [...results.values()].flat().reduce((sum, result) => sum + result.failed, 0);
console.log(`\n${failed} calls failed or missed`);
