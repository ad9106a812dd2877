// How much memory does a node need per entry, and does it pause while it fills?
//
// 64 callers write a million entries with 24-byte keys and 100-byte values. The result is the growth of the
// node's resident memory, including process overhead. Baseline: Valkey or Redis. Ideal: 124 bytes per entry.
//
// Slow calls are mostly caused by waiting for a CPU core. So on Linux, nodes also report their event-loop
// pauses without that wait (`lib/pause-watch.ts`). The first calls run cold code, and are shown separately.
//
// Run with `npm run bench -- node-memory [ENTRIES]`.

import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis6";
import { Histogram } from "../../src/base/structures/histogram.ts";
import { keyOf } from "../../src/benchmarks/load/workload.ts";
import { findRedis, NO_REDIS } from "../../src/benchmarks/peers/find-redis-server.ts";
import {
  type Servers,
  startRedisServers,
  startRingholdNodes,
} from "../../src/benchmarks/peers/start-servers.ts";
import { connect } from "../../src/index.ts";
import { residentBytesOf } from "../../src/io/os/os-process.ts";
import { IS_WAIT_KNOWN } from "../lib/core-wait.ts";

const ENTRIES = Number(process.argv[2] ?? 1_000_000);
const VALUE = "x".repeat(100);
const CALLERS = 64;
const COLD_CALLS = Math.min(50_000, ENTRIES);

const folder = mkdtempSync(join(tmpdir(), "ringhold-pauses-"));
const pausesFile = join(folder, "pauses");
process.once("exit", () => rmSync(folder, { recursive: true }));

interface Client {
  set(key: string, value: string): Promise<unknown>;
  close(): unknown;
}

async function fill(client: Client, from: number, until: number): Promise<Histogram> {
  const times = new Histogram();
  let next = from;
  const call = async () => {
    while (next < until) {
      const startMs = performance.now();
      await client.set(keyOf(VALUE.length, next++), VALUE);
      times.record(performance.now() - startMs);
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, call));
  return times;
}

/** Makes the node processes that start after this call log their event-loop pauses to a file. */
function watchPauses(): void {
  if (!IS_WAIT_KNOWN) return;
  const watch = new URL("../lib/pause-watch.js", import.meta.url);
  watch.searchParams.set("file", pausesFile);
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ""} --import ${watch}`;
}

/** Returns the longest event-loop pause of any node that ended in the given period, or 0 if none did. */
function longestPauseMs(fromMs: number, untilMs: number): number {
  const lines = existsSync(pausesFile) ? readFileSync(pausesFile, "latin1").split("\n") : [];
  return lines
    .map((line) => line.split(" ").map(Number))
    .reduce((most, [atMs = 0, ms = 0]) => (atMs >= fromMs && atMs < untilMs ? Math.max(most, ms) : most), 0);
}

async function measure(name: string, servers: Servers, open: (address: string) => Promise<Client>) {
  const [pid, address] = [servers.pids[0]!, servers.addresses[0]!]; // at least one server was started
  let client: Client | undefined;
  try {
    client = await open(address);
    const emptyBytes = residentBytesOf(pid);
    const coldMs = Date.now();
    const cold = await fill(client, 0, COLD_CALLS);
    const warmMs = Date.now();
    const times = await fill(client, COLD_CALLS, ENTRIES);
    const bytesEach = Math.round((residentBytesOf(pid) - emptyBytes) / ENTRIES);
    console.log(
      `${name}: empty ${Math.round(emptyBytes / 1e6)} MB; ${bytesEach} bytes an entry;`,
      `calls p99.9 ${times.percentileMs(99.9).toFixed(1)} ms, longest ${times.maxMs.toFixed(1)} ms`,
      `(${cold.maxMs.toFixed(1)} ms among the first ${COLD_CALLS})`,
    );
    const [coldPause, pause] = [longestPauseMs(coldMs, warmMs), longestPauseMs(warmMs, Date.now())];
    if (coldPause + pause > 0)
      console.log(`  its own longest pause ${pause.toFixed(1)} ms (${coldPause.toFixed(1)} ms among those)`);
  } finally {
    await client?.close();
    await servers.stop();
  }
}

async function openRedis(address: string): Promise<Client> {
  const redis = new Redis(`redis://${address}`, { enableAutoPipelining: true });
  await redis.ping();
  return { set: (key, value) => redis.set(key, value), close: () => redis.disconnect() };
}

watchPauses();
for (const [name, count] of Object.entries({ "a node alone": 1, "one of three nodes": 3 })) {
  const nodes = await startRingholdNodes(count, ["--memory", "4gb", "--replicas", `${count}`]);
  await measure(name, nodes, (address) => connect(`ringhold://${address}`));
}
const redis = findRedis();
if (redis === undefined) console.log(`left out: ${NO_REDIS}`);
else await measure(redis.title, await startRedisServers(1), openRedis);
