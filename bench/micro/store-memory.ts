// How do the store's memory use, speed and GC pauses compare at millions of entries?
//
// Baselines: a Map and lru-cache with one Uint8Array per value, and Redis for memory only, if `redis-server`
// is installed. Ideal: 124 bytes per entry, for a 24-byte key and a 100-byte value.
//
// Each engine runs in its own process. It first warms up on a small store, so that compiled code is not
// counted as entry memory. Calls use random keys, and build each key string anew, as the decoder would. The
// engine `none` shows this overhead, which is not subtracted from the other rows.
//
// The engine `node` is a whole node, filled by a client. Its figures include process overhead and the longest
// event-loop delay.
//
// Run with `npm run bench -- store-memory [--entries 1000000,5000000] [--calls 3000000]
// [--engines segments,lru-cache,map,none,redis,node]`.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { createConnection, createServer, type Socket } from "node:net";
import { cpus, tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { LRUCache } from "lru-cache";
import { startNodeProcess } from "../../cluster/node-process.ts";
import { slotOfKey } from "../../src/base/hashing/hash.ts";
import type { Entry } from "../../src/core/messages/values.ts";
import { SegmentStore } from "../../src/core/store/segment-store.ts";
import type { Store } from "../../src/core/store/store.ts";
import { connect } from "../../src/index.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { residentBytesOf } from "../../src/io/os/os-process.ts";
import { httpGet } from "../../src/local/node-http.ts";
import { GcWatch } from "../lib/slow-steps.ts";

const { values: args } = parseArgs({
  options: {
    entries: { type: "string", default: "1000000,5000000" },
    engines: { type: "string", default: "none,segments,map,lru-cache,redis" },
    calls: { type: "string", default: "3000000" },
    /** An internal flag that marks a child process, which measures one engine. */
    child: { type: "boolean", default: false },
  },
});
const VALUE = new Uint8Array(100).map((_, index) => index);
const CALLS = Number(args.calls);
const BATCH = 4_096;
const WALL_MS = 1_700_000_000_000;

/** The interface shared by the cache implementations under test. */
interface Engine {
  get(key: string): number;
  set(key: string): void;
}

let version = 1_700_000_000_000_000;

function ofStore(store: Store): Engine {
  return {
    get: (key) => store.get(slotOfKey(key), key, WALL_MS)?.value?.length ?? 0,
    set(key) {
      version++;
      const entry: Entry = {
        key,
        version,
        origin: 4_000_000_000,
        expiresAt: 0,
        format: 2,
        value: VALUE,
        opClient: 5_000_000_000_000,
        opSeq: version % 1_000_000,
        opAttempt: 1,
      };
      store.merge(slotOfKey(key), entry, WALL_MS);
    },
  };
}

/** Creates the named cache implementation, with room for `entries` entries. */
async function makeEngine(name: string, entries: number): Promise<Engine> {
  const hashes = await loadHashes();
  if (name === "segments") return ofStore(new SegmentStore({ bytesMax: entries * 250 }, hashes));
  if (name === "none") return { get: (key) => slotOfKey(key), set: (key) => void slotOfKey(key) };
  const cache =
    name === "map" ? new Map<string, Uint8Array>() : new LRUCache<string, Uint8Array>({ max: entries });
  return {
    get: (key) => cache.get(key)?.length ?? 0,
    set: (key) => void cache.set(key, new Uint8Array(VALUE)),
  };
}

const keyBytes = Buffer.from(`user:${"0".repeat(19)}`);

/** Returns key number `index` as a new string, decoded from bytes like a key from the network. */
function keyOf(index: number): string {
  let rest = index;
  for (let at = keyBytes.length - 1; at > 14; at--) {
    keyBytes[at] = 48 + (rest % 10);
    rest = Math.floor(rest / 10);
  }
  return keyBytes.toString("latin1");
}

const wait = () => new Promise((resolve) => setImmediate(resolve));

async function measure(name: string, entries: number): Promise<void> {
  await fill(await makeEngine(name, 50_000), 50_000);
  let seed = 1;
  let checksum = 0;
  const random = () => {
    seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) | 0;
    return Math.floor(((seed >>> 0) / 2 ** 32) * entries);
  };
  const rssAtStart = process.memoryUsage().rss;
  const gc = new GcWatch();
  const engine = await makeEngine(name, entries);
  const rates = [await rateOf(entries, (index) => engine.set(keyOf(index)))];
  const rss = process.memoryUsage().rss - rssAtStart;
  await rateOf(CALLS / 4, () => void engine.get(keyOf(random())));
  rates.push(
    await rateOf(CALLS, () => {
      checksum = (checksum + engine.get(keyOf(random()))) % 1_000_000_007;
    }),
    await rateOf(CALLS, () => engine.set(keyOf(random()))),
  );
  const millions = (rate: number) => (rate / 1e6).toFixed(2);
  const rate = (index: number) =>
    `${millions(rates[index]!.processor)} (wall ${millions(rates[index]!.wall)})`;
  const heap = (process.memoryUsage().heapUsed / 2 ** 20).toFixed(0);
  console.log(
    `${name.padEnd(10)} ${entries} entries: ${(rss / entries).toFixed(0).padStart(4)} bytes an entry; millions a second of processor time: fill ${rate(0)}, get ${rate(1)}, set ${rate(2)}; heap ${heap} MiB; ${gc}; checksum ${checksum}`,
  );
}

async function fill(engine: Engine, entries: number): Promise<void> {
  await rateOf(entries * 4, (index) => {
    engine.set(keyOf(index % entries));
    engine.get(keyOf(index % entries));
  });
}

/** Calls per second of wall time, and per second of CPU time including the garbage collector's threads. */
interface Rate {
  readonly wall: number;
  readonly processor: number;
}

async function rateOf(count: number, call: (index: number) => void): Promise<Rate> {
  const start = performance.now();
  const usage = process.cpuUsage();
  for (let index = 0; index < count; index++) {
    call(index);
    if (index % BATCH === BATCH - 1) await wait();
  }
  const { user, system } = process.cpuUsage(usage);
  return { wall: (count * 1000) / (performance.now() - start), processor: (count * 1e6) / (user + system) };
}

// ---- Redis

async function measureRedis(entries: number): Promise<void> {
  if (spawnSync("redis-server", ["--version"]).error !== undefined) {
    console.log("redis      skipped: redis-server is not installed");
    return;
  }
  const port = await freePort();
  const folder = mkdtempSync(join(tmpdir(), "ringhold-redis-"));
  const server = spawn(
    "redis-server",
    ["--port", String(port), "--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--dir", folder],
    { stdio: "ignore" },
  );
  try {
    const socket = await connectTo(port);
    const rssAtStart = residentBytesOf(server.pid!);
    const start = performance.now();
    for (let index = 0; index < entries; index += 1_000)
      await setMany(socket, index, Math.min(entries, index + 1_000));
    const rate = entries / (performance.now() - start) / 1000;
    const bytes = (residentBytesOf(server.pid!) - rssAtStart) / entries;
    console.log(
      `redis      ${entries} entries: ${bytes.toFixed(0).padStart(4)} bytes an entry; fill ${rate.toFixed(2)} M/s over loopback, 1,000 at a time`,
    );
    socket.destroy();
  } finally {
    server.kill();
    await new Promise((resolve) => server.once("exit", resolve));
    rmSync(folder, { recursive: true, force: true });
  }
}

// ---- a whole node

async function measureNode(entries: number): Promise<void> {
  const budget = `${Math.ceil((entries * 250) / 2 ** 20) + 16}mb`;
  const { pid, address, kill } = await startNodeProcess(["--memory", budget, "--replicas", "1"]);
  const cache = await connect(`ringhold://${address}`, { timeout: 60_000 });
  // The metric is the longest event-loop delay since the previous scrape, so each read resets it.
  const lateMs = async () => {
    const { body } = await httpGet(address, "/metrics", { timeoutMs: 10_000 });
    return 1_000 * Number(/^ringhold_event_loop_late_seconds_max (\S+)/m.exec(body)?.[1]);
  };
  await lateMs();
  const rssAtStart = residentBytesOf(pid);
  const start = performance.now();
  for (let from = 0; from < entries; from += 1_000) {
    const count = Math.min(1_000, entries - from);
    await cache.setMany(Array.from({ length: count }, (_, index) => [keyOf(from + index), VALUE] as const));
  }
  const rate = entries / (performance.now() - start) / 1000;
  const bytes = (residentBytesOf(pid) - rssAtStart) / entries;
  console.log(
    `node       ${entries} entries: ${bytes.toFixed(0).padStart(4)} bytes an entry; fill ${rate.toFixed(2)} M/s over loopback, 1,000 at a time; event loop late by ${(await lateMs()).toFixed(1)} ms at most`,
  );
  await cache.close();
  await kill();
}

async function setMany(socket: Socket, from: number, to: number): Promise<void> {
  const parts: string[] = [];
  const value = "x".repeat(VALUE.length);
  for (let index = from; index < to; index++) {
    const key = keyOf(index);
    parts.push(`*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${value.length}\r\n${value}\r\n`);
  }
  const expected = (to - from) * "+OK\r\n".length;
  await new Promise<void>((resolve, reject) => {
    let received = 0;
    const onData = (chunk: Buffer) => {
      received += chunk.length;
      if (received < expected) return;
      socket.off("data", onData);
      socket.off("error", reject);
      resolve();
    };
    socket.on("data", onData);
    socket.once("error", reject);
    socket.write(parts.join(""));
  });
}

function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", reject);
    server.listen(0, "127.0.0.1", () => {
      const address = server.address();
      server.close(() => resolve(typeof address === "object" && address !== null ? address.port : 0));
    });
  });
}

async function connectTo(port: number): Promise<Socket> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await new Promise<Socket>((resolve, reject) => {
        const socket = createConnection(port, "127.0.0.1", () => resolve(socket));
        socket.once("error", reject);
      });
    } catch (error) {
      if (attempt === 100) throw error;
      await sleep(50);
    }
  }
}

// ---- main program

function commit(): string {
  try {
    return execFileSync("git", ["rev-parse", "--short", "HEAD"], { encoding: "utf8" }).trim();
  } catch {
    return "unknown";
  }
}

const engines = args.engines.split(",");
const sizes = args.entries.split(",").map(Number);
if (args.child) await measure(engines[0]!, sizes[0]!);
else {
  console.log(
    `${cpus()[0]?.model ?? "unknown"}, ${cpus().length} cores; Node ${process.version}; ${commit()}`,
  );
  console.log(
    `keys of ${keyOf(0).length}, values of ${VALUE.length} bytes; ${CALLS} gets and sets each, random keys`,
  );
  for (const entries of sizes) {
    for (const engine of engines) {
      if (engine === "redis") await measureRedis(entries);
      else if (engine === "node") await measureNode(entries);
      else {
        const options = [
          "--child",
          "--engines",
          engine,
          "--entries",
          String(entries),
          "--calls",
          String(CALLS),
        ];
        const flags = [...process.execArgv, fileURLToPath(import.meta.url), ...options];
        const { status } = spawnSync(process.execPath, flags, { stdio: "inherit" });
        if (status !== 0) console.log(`${engine.padEnd(10)} ${entries} entries: failed with ${status}`);
      }
    }
  }
}
