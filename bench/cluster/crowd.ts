// What do thousands of connections cost a node, and does it serve its clients fairly?
//
// One node gets 5,000 idle clients, and its memory and CPU time per client are measured. Then 200 more
// clients make calls back to back. The node and the clients run on separate halves of the cores.
//
// Baseline: the same node and the same 200 clients without the idle ones. Goals: at most 20 KiB per idle
// connection, and the slowest client completes at least half as many calls as the fastest.
//
// Run with `npm run bench -- crowd [IDLE_CLIENTS]`.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { type Cache, connect, startNode } from "../../src/index.ts";
import { residentBytesOf } from "../../src/io/os/os-process.ts";
import { keepTo } from "../lib/cores.ts";

/** How many clients connect at once. This is well below a node's limit on unauthenticated connections. */
const TOGETHER = 50;
/** The length of the JIT warm-up before calls are counted, as a fraction of the measured time. */
const WARMUP_SHARE = 0.2;

/** The numbers of idle and active clients, and the durations of the measurements. */
export interface CrowdSize {
  readonly idle: number;
  readonly active: number;
  /** How long to wait after the idle clients connect, and then how long to measure their cost. */
  readonly settleMs: number;
  readonly serveMs: number;
}

/** The throughput of the active clients, and how evenly it was shared among them. */
export interface Service {
  readonly callsPerSecond: number;
  /** The lowest and the highest call count of any client, divided by the median client's count. */
  readonly least: number;
  readonly most: number;
}

/** Throughput without (`alone`) and with (`beside`) idle clients, and the cost of an idle client. */
export interface CrowdResult {
  readonly alone: Service;
  readonly beside: Service;
  /** The node's resident memory, and its CPU time per second, for each idle client. */
  readonly idleKib: number;
  readonly idleCpuMicros: number;
}

/** A connection counts as idle after 15 s without calls. */
const SIZE: CrowdSize = { idle: 5_000, active: 200, settleMs: 16_000, serveMs: 5_000 };

/** The role of a child process of this benchmark. */
type Part =
  | { readonly part: "node" }
  | { readonly part: "idle"; readonly address: string; readonly count: number }
  | { readonly part: "active"; readonly address: string; readonly count: number; readonly serveMs: number };

/** Starts the node and the clients as child processes, measures them, and stops them. */
export async function measureCrowd({ idle, active, settleMs, serveMs }: CrowdSize): Promise<CrowdResult> {
  const node = start({ part: "node" });
  try {
    const address = await told<string>(node);
    const actives = { part: "active", address, count: active, serveMs } as const;
    // Run the active clients first, so that JIT code and buffers are not counted as connection memory.
    const alone = await serve(actives);
    await sleep(settleMs);
    const bytesBefore = residentBytesOf(node.pid!);
    const crowd = start({ part: "idle", address, count: idle });
    try {
      await told(crowd);
      await sleep(settleMs);
      const cpuBefore = cpuMicrosOf([node.pid!]);
      await sleep(settleMs);
      const idleCpuMicros = (cpuMicrosOf([node.pid!]) - cpuBefore) / idle / (settleMs / 1_000);
      const idleKib = (residentBytesOf(node.pid!) - bytesBefore) / idle / 1_024;
      return { alone, beside: await serve(actives), idleKib, idleCpuMicros };
    } finally {
      crowd.kill("SIGKILL");
    }
  } finally {
    node.kill("SIGKILL");
  }
}

async function serve(part: Extract<Part, { part: "active" }>): Promise<Service> {
  const active = start(part);
  const ended = once(active, "exit");
  const calls = await told<number[]>(active);
  await ended;
  calls.sort((a, b) => a - b);
  const all = calls.reduce((sum, count) => sum + count, 0);
  const median = Math.max(1, calls[calls.length >> 1]!);
  return {
    callsPerSecond: (all * 1_000) / part.serveMs,
    least: calls[0]! / median,
    most: calls.at(-1)! / median,
  };
}

function start(part: Part): ChildProcess {
  const file = fileURLToPath(import.meta.url);
  const child = fork(file, [JSON.stringify(part)], {
    execArgv: file.endsWith(".ts") ? ["--import", "tsx"] : [],
  });
  child.once("exit", (code) => {
    if (code !== 0 && code !== null) throw new Error(`the ${part.part} process ended with ${code}`);
  });
  return child;
}

async function told<T>(child: ChildProcess): Promise<T> {
  const [message] = (await once(child, "message")) as [T];
  return message;
}

async function run(part: Part): Promise<void> {
  keepTo(part.part === "node" ? "first" : "second");
  if (part.part === "node") {
    const node = await startNode({
      listen: "127.0.0.1:0",
      memory: "256mb",
      connectionsMax: 20_000,
      connectionsPerAddressMax: 20_000,
    });
    process.send!(node.url.replace(/^.*\/\//, ""));
    return;
  }
  const caches = await connectMany(part.address, part.count);
  if (part.part === "idle") {
    process.send!("connected");
    return;
  }
  process.send!(await countCalls(caches, part.serveMs));
  await Promise.all(caches.map((cache) => cache.close()));
  process.disconnect();
}

async function connectMany(address: string, count: number): Promise<readonly Cache[]> {
  const caches: Cache[] = [];
  while (caches.length < count) {
    const some = Array.from({ length: Math.min(TOGETHER, count - caches.length) }, () =>
      connect(`ringhold://${address}`, { timeout: 20_000 }),
    );
    caches.push(...(await Promise.all(some)));
  }
  return caches;
}

/** Has every client make gets back to back for `serveMs`, and returns each client's call count. */
async function countCalls(caches: readonly Cache[], serveMs: number): Promise<readonly number[]> {
  let isOver = false;
  const calls = new Array<number>(caches.length).fill(0);
  const loops = caches.map(async (cache, client) => {
    for (; !isOver; calls[client]!++) await cache.get(`key:${client}`);
  });
  await sleep(serveMs * WARMUP_SHARE);
  calls.fill(0);
  await sleep(serveMs);
  const counted = [...calls];
  isOver = true;
  await Promise.all(loops);
  return counted;
}

function describeService({ callsPerSecond, least, most }: Service): string {
  const rate = Math.round(callsPerSecond).toLocaleString("en");
  return `${rate} calls a second, of the median client's calls the least served has ${least.toFixed(2)} and the most served ${most.toFixed(2)}`;
}

async function main(size: CrowdSize): Promise<void> {
  const { alone, beside, idleKib, idleCpuMicros } = await measureCrowd(size);
  process.stdout.write(
    [
      `${size.active} active clients alone: ${describeService(alone)}`,
      `${size.idle} idle clients: ${idleKib.toFixed(1)} KiB and ${idleCpuMicros.toFixed(1)} us of CPU a second each`,
      `${size.active} active clients beside them: ${describeService(beside)}`,
      "",
    ].join("\n"),
  );
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [argument] = process.argv.slice(2);
  if (argument?.startsWith("{") === true) await run(JSON.parse(argument) as Part);
  else await main({ ...SIZE, idle: Number(argument ?? SIZE.idle) });
}
