// How fast can an application read through a node embedded in its own process?
//
// One caller gets 100-byte strings from three nodes, one of which is in this process. It reads from each
// key's first replica, and then from the nearest. Baseline: ioredis with one Redis server. The three take
// turns, and each result is the median of the rounds.
//
// Run with `npm run bench -- embedded [ROUNDS]`.

import { createRequire } from "node:module";
import { hasClient } from "../../src/benchmarks/load/clients.ts";
import { findRedis } from "../../src/benchmarks/peers/find-redis-server.ts";

import { startRedisServers, startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";
import { startNode } from "../../src/index.ts";
import { waitFor } from "../../src/local/wait.ts";
import { median } from "../lib/median.ts";

const ROUNDS = Number(process.argv[2] ?? 3);
const ROUND_MS = 1_500;
const KEYS = Array.from({ length: 1_000 }, (_, index) => `key:${index}`);
const VALUE = "x".repeat(100);

type Get = (key: string) => Promise<unknown>;

interface Ioredis {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
  quit(): Promise<unknown>;
}

async function getsPerSecond(get: Get): Promise<number> {
  const startMs = performance.now();
  let calls = 0;
  while (performance.now() - startMs < ROUND_MS) {
    for (const key of KEYS) if ((await get(key)) !== VALUE) throw new Error(`${key} has the wrong value`);
    calls += KEYS.length;
  }
  return (1_000 * calls) / (performance.now() - startMs);
}

const stops: (() => Promise<unknown>)[] = [];
try {
  const others = await startRingholdNodes(2, []);
  stops.push(() => others.stop());
  const node = await startNode({ listen: "127.0.0.1:0", join: others.addresses, stopTimeout: 0 });
  stops.push(() => node.stop());
  await waitFor(async () => node.status().verdict.startsWith("SAFE"), { what: "SAFE", timeoutMs: 60_000 });
  const [first, nearest] = [node.cache(), node.cache({ readFrom: "nearest" })];
  await first.setMany(KEYS.map((key) => [key, VALUE] as const));
  const subjects = new Map<string, Get>([
    ["first replica", (key) => first.get(key)],
    ["nearest replica", (key) => nearest.get(key)],
  ]);

  if (findRedis() !== undefined && hasClient("ioredis")) {
    const server = await startRedisServers(1);
    stops.push(() => server.stop());
    const { Redis } = createRequire(import.meta.url)("ioredis6") as { Redis: new (url: string) => Ioredis };
    const redis = new Redis(`redis://${server.addresses[0]}`);
    stops.push(() => redis.quit());
    await Promise.all(KEYS.map((key) => redis.set(key, VALUE)));
    subjects.set("ioredis", (key) => redis.get(key));
  } else console.log("left out: redis-server or the package for ioredis is not installed");

  const rates = new Map([...subjects.keys()].map((name) => [name, [] as number[]]));
  for (const get of subjects.values()) await getsPerSecond(get);
  for (let round = 0; round < ROUNDS; round++)
    for (const [name, get] of subjects) rates.get(name)?.push(await getsPerSecond(get));
  for (const [name, each] of rates) console.log(`${name.padEnd(16)} ${Math.round(median(each))} gets/s`);
} finally {
  for (const stop of stops.reverse()) await stop();
}
