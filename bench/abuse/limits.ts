// Does a node withstand a memory limit, event-loop stalls and keys chosen to collide?
//
// `memory` writes ten times the node's memory budget, under a cgroup limit (this needs cgroup v1 and root).
// Goals: the node is not killed, and its resident memory grows by what the node reports, within 10 %.
// `stalls` blocks each node's event loop for 100 ms once a second. Goals: no node is declared dead, and no
// call takes longer than a stall.
// `keys` inserts keys that are likely to collide. Goal: at most 1.5 times as slow as random keys.
//
// Run with `npm run bench -- limits [-- memory|stalls|keys]`.

import { type ChildProcess, fork } from "node:child_process";
import { mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type NodeProcess, startNodeProcess } from "../../cluster/node-process.ts";
import { slotOfKey } from "../../src/base/hashing/hash.ts";
import { Histogram } from "../../src/base/structures/histogram.ts";
import { SegmentStore } from "../../src/core/store/segment-store.ts";
import { connect, startNode } from "../../src/index.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { residentBytesOf } from "../../src/io/os/os-process.ts";
import { httpGet } from "../../src/local/node-http.ts";

const MIB = 2 ** 20;
const BUDGET_MB = 256;
/** The memory limit that the operating system enforces on the node's process. */
const LIMIT_MB = BUDGET_MB * 1.25 + 150;
const CGROUP = "/sys/fs/cgroup/memory/ringhold-bench";
const STALL_MS = 100;
const STALLS_MS = 15_000;
const KEYS = 1_000_000;

function print(result: object): void {
  process.stdout.write(`${JSON.stringify(result)}\n`);
}

/** Moves the process into a cgroup with a memory limit. Returns whether that succeeded. */
function limit(pid: number): boolean {
  try {
    mkdirSync(CGROUP, { recursive: true });
    writeFileSync(`${CGROUP}/memory.limit_in_bytes`, `${LIMIT_MB * MIB}`);
    writeFileSync(`${CGROUP}/cgroup.procs`, `${pid}`);
    return true;
  } catch {
    return false;
  }
}

/** A node's memory use in MiB. `resident` comes from the operating system, the rest from the node. */
interface Memory {
  readonly resident: number;
  /** Memory used by the stored entries and their index. */
  readonly store: number;
  /** Memory outside the V8 heap: the store, and network buffers that are not yet garbage-collected. */
  readonly outside: number;
  readonly heap: number;
}

async function memoryOf({ pid, address }: NodeProcess): Promise<Memory> {
  const resident = residentBytesOf(pid) / MIB;
  const status = JSON.parse((await httpGet(address, "/status")).body) as { store: { bytes: number } };
  const { body } = await httpGet(address, "/metrics");
  const metric = (name: string) => Number(new RegExp(`^${name} (\\d+)`, "m").exec(body)?.[1] ?? 0) / MIB;
  return {
    resident,
    store: status.store.bytes / MIB,
    outside: metric("nodejs_external_memory_bytes"),
    heap: metric("nodejs_heap_size_used_bytes"),
  };
}

async function memory(): Promise<void> {
  const node = await startNodeProcess(["--memory", `${BUDGET_MB}mb`]);
  let ended: string | undefined;
  node.child.once("exit", (code, signal) => {
    ended = signal ?? `${code}`;
  });
  const isLimited = limit(node.pid);
  const start = await memoryOf(node);
  const cache = await connect(`ringhold://${node.address}`, { timeout: 20_000 });
  let written = 0;
  let failed = 0;
  let most = start;
  for (let index = 0; written < 10 * BUDGET_MB * MIB && ended === undefined; ) {
    const calls: Promise<unknown>[] = [];
    for (let bytes = 0; bytes < 2 * MIB; index++) {
      // Cycle the value size through the powers of two from 1 byte to 1 MiB.
      const size = 2 ** (index % 21);
      bytes += size;
      written += size;
      calls.push(
        cache.set(`key:${index}`, new Uint8Array(size)).catch(() => {
          failed++;
        }),
      );
    }
    await Promise.all(calls);
    if (residentBytesOf(node.pid) > most.resident * MIB) most = await memoryOf(node);
  }
  const grown = (part: keyof Memory) => Math.round(most[part] - start[part]);
  print({
    row: "memory",
    isLimited,
    limitMb: LIMIT_MB,
    writtenMb: Math.round(written / MIB),
    failed,
    ended: ended ?? "no",
    mostMb: Math.round(most.resident),
    growthMb: grown("resident"),
    storeMb: grown("store"),
    outsideHeapMb: grown("outside"),
    heapMb: grown("heap"),
  });
  await cache.close();
  await node.kill();
  if (isLimited) rmdirSync(CGROUP);
}

/** Runs a node that blocks its event loop for 100 ms once a second. */
async function stallingNode(join: string): Promise<void> {
  const node = await startNode({
    listen: "127.0.0.1:0",
    ...(join === "" ? {} : { join }),
    onEvent: (event) => {
      if (event.type === "memberLiveness" && event.liveness !== "alive") process.send?.(event.liveness);
    },
  });
  process.send?.({ address: node.url.replace(/^.*\/\//, "") });
  process.on("message", () => {
    setInterval(() => {
      const untilMs = performance.now() + STALL_MS;
      while (performance.now() < untilMs);
    }, 1_000);
  });
}

async function stalls(): Promise<void> {
  const children: ChildProcess[] = [];
  const addresses: string[] = [];
  let suspected = 0;
  let dead = 0;
  let isCounting = false;
  for (let index = 0; index < 3; index++) {
    const child = fork(fileURLToPath(import.meta.url), ["node", addresses[0] ?? ""]);
    children.push(child);
    addresses.push(
      await new Promise<string>((resolve) => {
        child.on("message", (message: "suspect" | "dead" | { address: string }) => {
          if (typeof message === "object") resolve(message.address);
          else if (isCounting && message === "dead") dead++;
          else if (isCounting) suspected++;
        });
      }),
    );
  }
  const cache = await connect(`ringhold://${addresses.join(",")}`, { timeout: 2_000 });
  await sleep(4_000);
  isCounting = true;
  for (const child of children) child.send("begin");
  const times = new Histogram();
  let failed = 0;
  const startMs = performance.now();
  while (performance.now() - startMs < STALLS_MS) {
    const dueMs = performance.now();
    void cache
      .set(`key:${times.count % 500}`, "v")
      .catch(() => {
        failed++;
      })
      .finally(() => times.record(performance.now() - dueMs));
    await sleep(5);
  }
  await sleep(500);
  print({
    row: "stalls",
    stallMs: STALL_MS,
    calls: times.count,
    failed,
    p50Ms: times.percentileMs(50),
    p99Ms: times.percentileMs(99),
    maxMs: Math.round(times.maxMs),
    suspected,
    dead,
  });
  await cache.close();
  for (const child of children) child.kill("SIGKILL");
}

async function keys(): Promise<void> {
  const hashes = await loadHashes();
  const kinds: Record<string, (index: number) => string> = {
    random: (index) => `${hashes.hash32(String(index), 7)}:${hashes.hash32(String(index), 9)}`,
    "multiples of 65,536": (index) => String(index * 65_536),
    "the same first bytes": (index) => `aaaaaaaaaaaaaaaa${index}`,
    "one slot": (index) => `{a}${index}`,
  };
  let baselineMs = 0;
  for (const [kind, keyOf] of Object.entries(kinds)) {
    const store = new SegmentStore({ bytesMax: 512 * MIB }, hashes);
    const names = Array.from({ length: KEYS }, (_, index) => keyOf(index));
    const value = new Uint8Array(20);
    const rest = { origin: 1, expiresAt: 0, format: 2, value, opClient: 0, opSeq: 0, opAttempt: 1 } as const;
    const startMs = performance.now();
    for (let index = 0; index < KEYS; index++) {
      const key = names[index]!;
      store.merge(slotOfKey(key), { key, version: index + 1, ...rest }, 1_800_000_000_000);
    }
    const ms = performance.now() - startMs;
    if (baselineMs === 0) baselineMs = ms;
    print({
      row: "keys",
      keys: kind,
      held: store.stats().entries,
      ms: Math.round(ms),
      ratio: Number((ms / baselineMs).toFixed(2)),
    });
  }
}

const [part, join = ""] = process.argv.slice(2);
if (part === "node") await stallingNode(join);
else {
  if (part === undefined || part === "keys") await keys();
  if (part === undefined || part === "stalls") await stalls();
  if (part === undefined || part === "memory") await memory();
}
