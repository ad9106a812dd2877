// Chaos scenarios that check that deleted and expired keys stay gone. Each starts its own five nodes.
//
// Deletes: a paused replica misses the deletes, and resumes with its old data. All keys are then read with
// default and quorum reads, both immediately and after the replicas are in sync.
//
// Expiry: keys expire while nodes fail and join. A TTL starts between the call and its acknowledgement. So a
// key must exist until call time + TTL, and be gone after acknowledgement time + TTL, within a small
// tolerance. A read that was itself delayed is inconclusive.

import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../src/base/hashing/prng.ts";
import { forEachIndex } from "../src/benchmarks/load/bulk-retries.ts";
import type { Cache } from "../src/index.ts";
import { startCluster } from "../src/testing/index.ts";
import { CLUSTER, check, performanceCheck, type ScenarioOptions, type ScenarioResult } from "./scenarios.ts";

/** Options of the delete and expiry scenarios. */
export interface AgingOptions extends Pick<ScenarioOptions, "keys" | "onProgress"> {
  /** How long the replica is paused, in milliseconds. @default 20000 */
  readonly awayMs?: number;
  /** The longest TTL, in milliseconds. The shortest is 1/30 of it. @default 30000 */
  readonly ttlMsMax?: number;
}

const KEYS = 10_000;
const BATCH = 500;
const CLIENT = { timeout: 5_000 };
/** The ratio of the longest TTL to the shortest. */
const TTL_SPREAD = 30;
/** How much earlier or later than its TTL a key may expire. */
const TTL_ERROR_MS = 50;
/** A key is read this long before it expires, so that the reply arrives while it must still exist. */
const EARLY_LOOK_MS = 300;
/** The number of sets in flight. */
const CALLERS = 16;

/** Deletes every key while one of five nodes is paused, and checks that none reappears when it resumes. */
export async function deletesWhileAway(options: AgingOptions = {}): Promise<ScenarioResult> {
  const { keys: count = KEYS, awayMs = 20_000, onProgress } = options;
  await using cluster = await startCluster(CLUSTER);
  const cache = await cluster.connect(CLIENT);
  const strict = await cluster.connect({ ...CLIENT, read: "quorum" });
  const keys = Array.from({ length: count }, (_, index) => `gone:${index}`);
  await forEachBatch(keys, (batch) => cache.setMany(batch.map((key) => [key, key] as const)));
  const name = cluster.names[1]!;
  await cluster.pause(name);
  try {
    const fromMs = performance.now();
    await forEachBatch(keys, (batch) => cache.deleteMany(batch));
    onProgress?.(`${count} keys deleted while ${name} is away`);
    await sleep(Math.max(0, awayMs - (performance.now() - fromMs)));
  } finally {
    await cluster.resume(name);
  }
  const atOnce = (await countFound(cache, keys)) + (await countFound(strict, keys));
  await cluster.untilSafe();
  const inPlace = (await countFound(cache, keys)) + (await countFound(strict, keys));
  return result(`deletes while an owner is away for ${awayMs / 1_000} s`, [
    check("deleted keys seen when it is back", atOnce, 0),
    check("deleted keys seen when every copy is in place", inPlace, 0),
    check("keys deleted", count, undefined),
  ]);
}

/**
 * Writes keys with random TTLs while one node is killed and restarted and another joins. Reads each key just
 * before and just after it should expire.
 */
export async function expiryThroughFailover(options: AgingOptions = {}): Promise<ScenarioResult> {
  const { keys: count = KEYS, ttlMsMax = 30_000 } = options;
  await using cluster = await startCluster(CLUSTER);
  const cache = await cluster.connect(CLIENT);
  const chance = new Prng(1).fork("ttl");
  const ttlMsMin = Math.floor(ttlMsMax / TTL_SPREAD);
  const ages: Promise<Age>[] = [];
  const faults = async (): Promise<void> => {
    const name = cluster.names[0]!;
    await sleep(ttlMsMax / 10);
    await cluster.kill(name);
    await sleep(ttlMsMax / 10);
    await cluster.restart(name);
    await cluster.add();
  };
  const sets = forEachIndex({ count, callers: CALLERS }, async (index) => {
    const ttl = ttlMsMin + chance.below(ttlMsMax - ttlMsMin);
    const key = `short:${index}`;
    const calledMs = performance.now();
    const isSet = await cache.set(key, key, { ttl }).catch(() => false);
    if (isSet) ages.push(watch(cache, { key, leastMs: calledMs + ttl, mostMs: performance.now() + ttl }));
  });
  await Promise.all([sets, faults()]);
  const seen = await Promise.all(ages);
  const all = (what: Age["early"]): number =>
    seen.filter(({ early, late }) => early === what || late === what).length;
  return result(`expiry while a node is killed and back and another joins, ttl up to ${ttlMsMax / 1_000} s`, [
    check(`keys gone more than ${TTL_ERROR_MS} ms early`, all("gone"), 0),
    check(`keys served more than ${TTL_ERROR_MS} ms late`, all("served"), 0),
    performanceCheck("keys with a look that came too late or failed", all("unknown"), count / 2),
    performanceCheck("keys not set", count - ages.length, count / 2),
    check("no key could be checked", all("right") === 0 ? 1 : 0, 0),
  ]);
}

/** The period in which a key must expire: no earlier than `leastMs`, and no later than `mostMs`. */
interface Life {
  readonly key: string;
  readonly leastMs: number;
  readonly mostMs: number;
}

/** The results of reading a key before and after its expiry. "unknown" means a failed or delayed read. */
interface Age {
  readonly early: "right" | "gone" | "served" | "unknown";
  readonly late: Age["early"];
}

async function watch(cache: Cache, { key, leastMs, mostMs }: Life): Promise<Age> {
  const look = async (atMs: number): Promise<boolean | undefined> => {
    await sleep(Math.max(0, atMs - performance.now()));
    return cache.has(key).catch(() => undefined);
  };
  const isThere = await look(leastMs - EARLY_LOOK_MS);
  const isInTime = performance.now() <= leastMs - TTL_ERROR_MS;
  const isStillThere = await look(mostMs + TTL_ERROR_MS);
  return {
    early: isThere === undefined || !isInTime ? "unknown" : isThere ? "right" : "gone",
    late: isStillThere === undefined ? "unknown" : isStillThere ? "served" : "right",
  };
}

async function countFound(cache: Cache, keys: readonly string[]): Promise<number> {
  let found = 0;
  await forEachBatch(keys, async (batch) => {
    found += (await cache.getMany(batch)).filter((value) => value !== undefined).length;
  });
  return found;
}

async function forEachBatch(
  keys: readonly string[],
  run: (batch: readonly string[]) => Promise<unknown>,
): Promise<void> {
  for (let start = 0; start < keys.length; start += BATCH) await run(keys.slice(start, start + BATCH));
}

function result(scenario: string, checks: ScenarioResult["checks"]): ScenarioResult {
  return { scenario, rounds: [], verdict: undefined, checks, failures: [] };
}
