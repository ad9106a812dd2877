// One instance of the `busy` benchmark. A request counts for a rate limiter, reads a session and three
// values, renders, and stores the session. Rendering blocks the thread without using a core, so each instance
// behaves as if it had a machine of its own. Requests arrive in an open loop.

import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../../src/base/hashing/prng.ts";
import type * as Ringhold from "../../../src/index.ts";
import { waitFor } from "../../../src/local/wait.ts";

const RENDER_MS = 20;
const SLOW_MS = 400;
const SLOW_SHARE = 0.01;
const BUSY_SHARE = 0.5;
const WARM_UP_MS = 6_000;
const TTL_MS = 600_000;
const VALUES = 50;
const SESSION = { user: { id: 1, name: "x".repeat(200) }, cart: [1, 2, 3] };

export interface Requests {
  readonly timesMs: number[];
  failed: number;
}

interface RequestCache {
  get(key: string): Promise<unknown>;
  set(key: string, value: unknown, ttlMs: number): Promise<unknown>;
  increment(key: string, by: number, ttlMs: number): Promise<unknown>;
}

const require = createRequire(import.meta.url);

function openRedis(address: string): RequestCache {
  const { Redis } = require("ioredis6");
  const redis = new Redis(`redis://${address}`);
  return {
    get: async (key) => JSON.parse(await redis.get(key)),
    set: (key, value, ttlMs) => redis.set(key, JSON.stringify(value), "PX", ttlMs),
    increment: (key) => redis.incr(key),
  };
}

// Use the built package, as applications do: its background process starts from a bundle.
const { createCache } = require("ringhold") as typeof Ringhold;
const { BUSY_REDIS, BUSY_NEAR } = process.env;
const createdMs = performance.now();
const cache: RequestCache =
  BUSY_REDIS === undefined ? await createCache({ near: BUSY_NEAR !== undefined }) : openRedis(BUSY_REDIS);
process.on("disconnect", () => process.exit()).send?.(performance.now() - createdMs);

const [{ seed, seconds }] = (await once(process, "message")) as [{ seed: number; seconds: number }];
await waitFor(
  async () => {
    const sets = Array.from({ length: VALUES }, (_, index) => cache.set(`value:${index}`, SESSION, TTL_MS));
    return (await Promise.allSettled(sets)).every(({ status }) => status === "fulfilled");
  },
  { what: "the values to be stored", timeoutMs: 20_000 },
);
const prng = new Prng(seed);
const exponential = (mean: number): number => -mean * Math.log(1 - prng.float());
const cell = new Int32Array(new SharedArrayBuffer(4));
const countsFromMs = performance.now() + WARM_UP_MS;
const result: Requests = { timesMs: [], failed: 0 };

async function serve(dueMs: number): Promise<void> {
  const user = Math.floor(prng.float() * 500);
  const renderMs = exponential(RENDER_MS) + (prng.float() < SLOW_SHARE ? SLOW_MS : 0);
  try {
    await cache.increment(`limit:${user}`, 1, 60_000);
    await cache.get(`session:${user}`);
    for (let index = 0; index < 3; index++) await cache.get(`value:${(user + index) % VALUES}`);
    Atomics.wait(cell, 0, 0, renderMs);
    await cache.set(`session:${user}`, SESSION, TTL_MS);
  } catch {
    if (dueMs >= countsFromMs) result.failed++;
  }
  if (dueMs >= countsFromMs) result.timesMs.push(performance.now() - dueMs);
}

const requests: Promise<void>[] = [];
const gapMs = (RENDER_MS + SLOW_MS * SLOW_SHARE) / BUSY_SHARE;
for (let dueMs = performance.now(); dueMs < countsFromMs + 1_000 * seconds; dueMs += exponential(gapMs)) {
  if (dueMs > performance.now()) await sleep(dueMs - performance.now());
  requests.push(serve(dueMs));
}
await Promise.all(requests);
process.send?.(result);
