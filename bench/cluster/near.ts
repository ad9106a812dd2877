// How fast are reads from the client's near cache, and how many reads still reach a node?
//
// The first part measures cache hits per second in one process, with 512 gets in flight. Ideal: a plain
// lru-cache. Baseline: the same client without `near`. If Valkey or Redis is installed, ioredis and
// node-redis (with its client-side cache) are measured too.
//
// The second part reads a million keys in a Zipf distribution, with and without a 64 MiB near cache.
// Meanwhile another client overwrites 1,000 keys a second.
//
// Run with `npm run bench -- near`.

import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import { LRUCache } from "lru-cache";
import { Prng } from "../../src/base/hashing/prng.ts";
import { findRedis } from "../../src/benchmarks/peers/find-redis-server.ts";
import { startRedisServers, startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";
import { type Cache, connect } from "../../src/index.ts";
import { median } from "../lib/median.ts";

const ROUNDS = 5;
const MS = 1_000;
const TOGETHER = 512;
const HOT = 1_000;
const KEYS = 1_000_000;

interface Load {
  /** The number of reads in flight. */
  readonly callers: number;
  readonly ms?: number;
}

/** Runs `read` back to back in concurrent callers, and returns the calls per second. */
async function rateOf(
  read: (index: number) => Promise<unknown>,
  { callers, ms = MS }: Load,
): Promise<number> {
  let calls = 0;
  const startMs = performance.now();
  const caller = async () => {
    while (performance.now() - startMs < ms) for (let count = 0; count < 16; count++) await read(calls++);
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return (1_000 * calls) / (performance.now() - startMs);
}

async function compare(
  title: string,
  load: Load,
  ways: Readonly<Record<string, (index: number) => Promise<unknown>>>,
) {
  const rates = new Map<string, number[]>(Object.keys(ways).map((name) => [name, []]));
  for (let round = 0; round < ROUNDS; round++)
    for (const [name, read] of Object.entries(ways)) rates.get(name)!.push(await rateOf(read, load));
  for (const [name, all] of rates)
    process.stdout.write(`${title}, ${name}: ${Math.round(median(all)).toLocaleString("en")}/s\n`);
}

/** Overwrites about 1,000 keys a second until aborted, to simulate writes by other clients. */
async function writeOthers(cache: Cache, signal: AbortSignal): Promise<void> {
  const others = new Prng(2);
  while (!signal.aborted) {
    const key = () => `near:${Math.floor(KEYS ** others.float()) - 1}`;
    await Promise.all(Array.from({ length: 10 }, () => cache.set(key(), "another value".padEnd(100))));
    await sleep(10);
  }
}

async function fill(cache: Cache, count: number, value: (index: number) => unknown): Promise<void> {
  for (let from = 0; from < count; from += 10_000) {
    const size = Math.min(10_000, count - from);
    const entry = (index: number) => ({ key: `near:${from + index}`, value: value(from + index) });
    await cache.setMany(Array.from({ length: size }, (_, index) => entry(index)));
  }
}

interface RedisReader {
  get(key: string): Promise<string | null>;
  set(key: string, value: string): Promise<unknown>;
}

/** Starts Valkey or Redis, and returns its clients by name. There are none if neither is installed. */
async function startRedis(): Promise<{
  readonly clients: Record<string, RedisReader>;
  stop(): Promise<void>;
}> {
  const program = findRedis();
  if (program === undefined) return { clients: {}, stop: async () => {} };
  console.log(`The Redis clients use ${program.title}`);
  const servers = await startRedisServers(1);
  const url = `redis://${servers.addresses[0]}`;
  const require = createRequire(import.meta.url);
  const { Redis } = require("ioredis6") as {
    Redis: new (url: string) => RedisReader & { disconnect(): void };
  };
  const { createClient } = require("redis6") as {
    createClient(options: object): RedisReader & { connect(): Promise<unknown>; destroy(): void };
  };
  const ioredis = new Redis(url);
  const clientSideCache = { ttl: 0, maxEntries: 0, evictPolicy: "LRU" };
  const nodeRedis = createClient({ url, RESP: 3, clientSideCache });
  await nodeRedis.connect();
  return {
    clients: { ioredis, "node-redis, client-side cache": nodeRedis },
    async stop() {
      ioredis.disconnect();
      nodeRedis.destroy();
      await servers.stop();
    },
  };
}

async function measureHits(near: Cache, far: Cache, what: string, value: unknown): Promise<void> {
  await fill(far, HOT, () => value);
  const redis = await startRedis();
  const [first] = Object.values(redis.clients);
  const text = typeof value === "string" ? value : JSON.stringify(value);
  for (let index = 0; index < HOT; index++) await first?.set(`near:${index}`, text);
  const readRedis = (client: RedisReader) => async (index: number) => {
    const found = await client.get(key(index));
    return typeof value === "string" ? found : JSON.parse(found!);
  };
  const lru = new LRUCache<string, object | string>({ max: HOT });
  for (let index = 0; index < HOT; index++) lru.set(`near:${index}`, value as object);
  const keys = Array.from({ length: HOT }, (_, index) => `near:${index}`);
  const key = (index: number) => keys[index % HOT]!;
  await compare(
    what,
    { callers: TOGETHER },
    {
      "lru-cache": async (index) => lru.get(key(index)),
      near: (index) => near.get(key(index)),
      "without near": (index) => far.get(key(index)),
      ...Object.fromEntries(Object.entries(redis.clients).map(([name, client]) => [name, readRedis(client)])),
    },
  );
  await redis.stop();
}

const nodes = await startRingholdNodes(3, ["--memory", "1gb"]);
const url = `ringhold://${nodes.addresses.join(",")}`;
const near = await connect(url, { timeout: 30_000, near: { memory: "64mb", staleFor: 500 } });
const far = await connect(url, { timeout: 30_000 });
await measureHits(near, far, "texts of 100 bytes", "x".repeat(100));
await measureHits(near, far, "small objects", { id: 1, name: "Ada", tags: ["a", "b"] });

await fill(far, KEYS, (index) => `value ${index}`.padEnd(100));
const prng = new Prng(1);
const drawn = () => `near:${Math.floor(KEYS ** prng.float()) - 1}`;
const writing = new AbortController();
const writes = writeOthers(far, writing.signal);
await rateOf(() => near.get(drawn()), { callers: 64, ms: 60_000 });
for (const callers of [1, 64]) {
  const before = near.stats();
  await compare(
    `Zipf over a million keys, ${callers} at a time`,
    { callers },
    {
      near: () => near.get(drawn()),
      "without near": () => far.get(drawn()),
    },
  );
  const after = near.stats();
  const hits =
    (after.near.hits - before.near.hits) / (after.hits + after.misses - before.hits - before.misses);
  process.stdout.write(`  of these reads ${(100 * hits).toFixed(1)} % were answered from near\n`);
}
writing.abort();
await writes;
await Promise.all([near.close(), far.close()]);
await nodes.stop();
