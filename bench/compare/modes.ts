// What does `write: "async"` buy? Measures `set` and `increment` in each write mode on three nodes.
//
// Baselines: one Valkey, and a Valkey with two asynchronous replicas, which `async` would ideally match. The
// workloads take turns, so that all see the same machine, and the first half of the rounds is a warm-up.
//
// With `--round-trip MS`, the relays of `ringhold/testing` add that time to each round trip between nodes,
// and half of it to one from the client. Valkey and the processor time are then left out.
//
// Run with `npm run bench -- modes [--callers 8] [--rounds 10] [--round-trip 2]`.

import { parseArgs } from "node:util";
import { Redis } from "ioredis6";
import { findRedis, NO_REDIS } from "../../src/benchmarks/peers/find-redis-server.ts";
import { startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";
import { type Cache, connect } from "../../src/index.ts";
import { startCluster } from "../../src/testing/index.ts";
import { callBackToBack, type Turn } from "../lib/call-back-to-back.ts";
import { median } from "../lib/median.ts";
import { startReplicatedRedis } from "../lib/replicated-redis.ts";

const { values: args } = parseArgs({
  options: {
    callers: { type: "string", default: "8" },
    rounds: { type: "string", default: "10" },
    "round-trip": { type: "string", default: "0" },
  },
});
const ROUNDS = Number(args.rounds);
const ROUND_TRIP_MS = Number(args["round-trip"]);
const TURN_MS = 700;
const KEYS = 5_000;
const VALUE = "v".repeat(100);
const TIMEOUT_MS = 5_000;

interface Workload {
  readonly name: string;
  /** The servers whose processor time is counted. */
  readonly pids: readonly number[];
  call(key: number): Promise<unknown>;
}

const cleanups: (() => unknown)[] = [];
try {
  const workloads = ROUND_TRIP_MS > 0 ? await startDelayed() : await startDirect();
  const results = workloads.map((workload) => ({ workload, turns: [] as Turn[] }));
  for (let round = 0; round < ROUNDS; round++)
    for (const { workload, turns } of results) turns.push(await measure(workload));
  console.log(`Node.js ${process.version}, ${args.callers} callers, ${ROUND_TRIP_MS} ms added between nodes`);
  for (const { workload, turns } of results) report(workload, turns.slice(ROUNDS >> 1));
} finally {
  for (const cleanup of cleanups.reverse()) await cleanup();
}

async function startDirect(): Promise<Workload[]> {
  const nodes = await startRingholdNodes(3, []);
  cleanups.push(() => nodes.stop());
  const cache = await connect(`ringhold://${nodes.addresses.join(",")}`, { timeout: TIMEOUT_MS });
  cleanups.push(() => cache.close());
  const own = workloadsOf(cache, nodes.pids);
  const peer = findRedis();
  console.log(peer === undefined ? `No baseline: ${NO_REDIS}` : `Baseline: ${peer.server}`);
  return peer === undefined ? own : [...own, ...(await startBaseline(0)), ...(await startBaseline(2))];
}

async function startDelayed(): Promise<Workload[]> {
  const cluster = await startCluster({ nodes: 3 });
  cleanups.push(() => cluster.stop());
  for (const name of cluster.names) await cluster.delay(name, ROUND_TRIP_MS / 2);
  return workloadsOf(await cluster.connect({ timeout: TIMEOUT_MS }), []);
}

function workloadsOf(cache: Cache, pids: readonly number[]): Workload[] {
  return (["async", "quorum", "all"] as const).flatMap((write): Workload[] => [
    { name: `set, ${write}`, pids, call: (key) => cache.set(`value:${write}:${key}`, VALUE, { write }) },
    { name: `increment, ${write}`, pids, call: (key) => cache.increment(`${write}:${key}`, 1, { write }) },
  ]);
}

async function startBaseline(replicaCount: number): Promise<Workload[]> {
  const { addresses, pids, stop } = await startReplicatedRedis(replicaCount);
  cleanups.push(stop);
  const redis = new Redis(`redis://${addresses[0]}`, { enableAutoPipelining: true });
  cleanups.push(() => redis.disconnect());
  const name = `baseline with ${replicaCount} replicas`;
  return [
    { name: `set, ${name}`, pids, call: (key) => redis.set(`value:${key}`, VALUE) },
    { name: `increment, ${name}`, pids, call: (key) => redis.incr(`counter:${key}`) },
  ];
}

function measure({ call, pids }: Workload): Promise<Turn> {
  return callBackToBack({
    ms: TURN_MS,
    callers: Number(args.callers),
    pids,
    make: (index) => call(index % KEYS),
  });
}

function report({ name, pids }: Workload, turns: readonly Turn[]): void {
  const rates = turns.map(({ rate }) => Math.round(rate));
  const micros = Math.round(median(turns.map(({ serverMicros }) => serverMicros)));
  const cost = pids.length > 0 ? `, ${micros} µs each in the servers` : "";
  const range = `${Math.min(...rates)} to ${Math.max(...rates)}`;
  const failed = turns.reduce((sum, turn) => sum + turn.failed, 0);
  console.log(`${name.padEnd(37)}${median(rates)} calls a second (${range})${cost}, ${failed} failed`);
}
