// Does a full cache keep its pinned keys, locks and hot keys while nodes restart and crash?
//
// Callers read keys in a Zipf distribution (exponent 1), and write each key that they miss. The data set is
// ten times what the cluster can hold. A quarter of the keys expire within 30 s. 1,000 pinned keys and 100
// held locks stay untouched. Each node is restarted in turn, and then one is killed.
//
// Ideal: no pinned key or lock is lost, none of the 1,000 hottest keys misses, and the hit ratio does not
// drop. Baseline: a Redis Cluster with `allkeys-lru`, one replica per master, and the same total memory.
//
// Run with `npm run bench -- full-cache [--only ringhold|redis] [--rate CALLS] [--seconds S]`.

import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Prng } from "../../src/base/hashing/prng.ts";
import { parsePositive } from "../../src/benchmarks/arguments.ts";
import { findRedis, NO_REDIS } from "../../src/benchmarks/peers/find-redis-server.ts";
import { zipf } from "../../src/benchmarks/traffic/zipf.ts";
import { type Subject, startRedis, startRinghold } from "./full-cache/subjects.ts";

const MEMORY_BYTES = 96 * 2 ** 20;
const VALUE = "v".repeat(1_000);
/** Ten times as many keys as fit into the cluster, where each of the three nodes stores every key. */
const KEYS = Math.round((10 * MEMORY_BYTES) / 3 / VALUE.length);
const HOTTEST = 1_000;
const PINNED = 1_000;
const LOCKS = 100;
const CALLERS = 32;

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    rate: { type: "string", default: "6000" },
    seconds: { type: "string", default: "20" },
  },
});
const rate = parsePositive("rate", values.rate);
const windowMs = 1_000 * parsePositive("seconds", values.seconds);

interface Counts {
  reads: number;
  hits: number;
  hottestMisses: number;
  failed: number;
}

function noCounts(): Counts {
  return { reads: 0, hits: 0, hottestMisses: 0, failed: 0 };
}

/** Returns a key's TTL. The hottest keys never expire during a run, so a miss on one means it was lost. */
function ttlOf(rank: number): number {
  return rank >= HOTTEST && rank % 4 === 0 ? 5_000 + (rank % 25_000) : 3_600_000;
}

/** Starts a load at a steady rate. `during` runs an action and counts the calls made meanwhile. */
function startCallers(subject: Subject): {
  during(action: () => Promise<unknown>): Promise<Counts>;
  stop(): Promise<void>;
} {
  const nextRank = zipf({ keys: KEYS, exponent: 1 }, new Prng(1));
  let counts = noCounts();
  let isStopped = false;
  const call = async (rank: number) => {
    const isHit = (await subject.get(`key:${rank}`)) !== undefined;
    counts.reads++;
    counts.hits += Number(isHit);
    counts.hottestMisses += Number(!isHit && rank < HOTTEST);
    if (!isHit) await subject.set(`key:${rank}`, VALUE, ttlOf(rank));
  };
  const callers = Array.from({ length: CALLERS }, async () => {
    for (
      let dueMs = performance.now();
      !isStopped;
      dueMs = Math.max(dueMs + (1_000 * CALLERS) / rate, performance.now() - 100)
    ) {
      if (dueMs > performance.now()) await sleep(dueMs - performance.now());
      await call(nextRank()).catch(() => counts.failed++);
    }
  });
  return {
    async during(action) {
      counts = noCounts();
      await action();
      return { ...counts };
    },
    async stop() {
      isStopped = true;
      await Promise.all(callers);
    },
  };
}

async function countWhere(count: number, holds: (index: number) => Promise<boolean>): Promise<number> {
  let found = 0;
  for (let index = 0; index < count; index++) found += Number(await holds(index));
  return found;
}

async function measure(subject: Subject): Promise<Record<string, number | string>> {
  for (let index = 0; index < PINNED; index++) await subject.pin(`pinned:${index}`, VALUE);
  await countWhere(LOCKS, (index) => subject.tryLock(`job:${index}`));
  const callers = startCallers(subject);
  await sleep(4 * windowMs);
  const before = await callers.during(() => sleep(windowMs));
  const startedMs = performance.now();
  const faults = await callers.during(async () => {
    for (let node = 0; node < subject.nodes; node++) await subject.restart(node);
    await subject.killOne();
  });
  const faultsMs = performance.now() - startedMs;
  const after = await callers.during(() => sleep(windowMs));
  await callers.stop();
  const ratio = ({ hits, reads }: Counts) => `${((100 * hits) / reads).toFixed(1)} %`;
  return {
    [`pinned keys lost, of ${PINNED}`]: await countWhere(
      PINNED,
      async (index) => (await subject.get(`pinned:${index}`)) !== VALUE,
    ),
    [`locks given twice, of ${LOCKS}`]: await countWhere(LOCKS, (index) => subject.tryLock(`job:${index}`)),
    [`misses of the ${HOTTEST} hottest keys`]:
      before.hottestMisses + faults.hottestMisses + after.hottestMisses,
    "hit ratio before": ratio(before),
    "hit ratio during the faults": ratio(faults),
    "hit ratio after": ratio(after),
    "failed calls": before.failed + faults.failed + after.failed,
    "reads a second before": Math.round((1_000 * before.reads) / windowMs),
    "seconds of faults": Math.round(faultsMs / 1_000),
  };
}

const redis = findRedis();
if (redis === undefined) console.log(`The peer's column is left out: ${NO_REDIS}`);
const subjects = [
  { name: "ringhold", title: "Ringhold", start: startRinghold },
  ...(redis === undefined ? [] : [{ name: "redis", title: `${redis.title} Cluster`, start: startRedis }]),
];
const table: Record<string, Record<string, number | string>> = {};
for (const { name, title, start } of subjects) {
  if (values.only !== undefined && values.only !== name) continue;
  const subject = await start(MEMORY_BYTES);
  try {
    for (const [row, value] of Object.entries(await measure(subject)))
      table[row] = { ...table[row], [title]: value };
  } finally {
    await subject.stop();
  }
}
console.table(table);
