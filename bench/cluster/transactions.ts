// What does a transaction cost, compared with a plain write?
//
// One caller alternates between a `set` and several two-key transactions, so that machine noise affects all
// alike. Then 64 callers run at once. Ideal: a transaction takes three times as long as a `set`, because
// preparing its keys and writing its commit record each need a majority of replicas.
//
// Run with `npm run bench -- transactions`.

import { type Cache, connect } from "../../src/index.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";
import { median } from "../lib/median.ts";

const ROUNDS = 2_000;
const WARM_UP = 200;
const CALLERS = 64;
const CALLER_MS = 5_000;

type Way = (cache: Cache, index: number) => Promise<unknown>;

const WAYS: Readonly<Record<string, Way>> = {
  "set of a key": (cache, index) => cache.set(`a${index}`, index),
  "transaction, 2 keys written": (cache, index) =>
    cache.transaction((tx) => Promise.all([tx.set(`a${index}`, index), tx.set(`b${index}`, index)])),
  "transaction, 2 keys incremented": (cache, index) =>
    cache.transaction((tx) => Promise.all([tx.increment(`n${index}`), tx.increment(`m${index}`)])),
  "transaction, 2 keys read": (cache, index) =>
    cache.transaction((tx) => Promise.all([tx.get(`n${index}`), tx.get(`m${index}`)])),
};

/** Prints the median latency of each operation for a single caller, and its ratio to a plain `set`. */
async function compareAlone(cache: Cache): Promise<void> {
  const times = new Map(Object.keys(WAYS).map((name) => [name, [] as number[]]));
  for (let round = 0; round < WARM_UP + ROUNDS; round++) {
    for (const [name, way] of Object.entries(WAYS)) {
      const startMs = performance.now();
      await way(cache, round % 100);
      if (round >= WARM_UP) times.get(name)!.push(performance.now() - startMs);
    }
  }
  const medians = [...times].map(([name, list]) => [name, median(list)] as const);
  const [, baseMs] = medians[0]!;
  for (const [name, ms] of medians)
    console.log(`${name.padEnd(34)} ${ms.toFixed(2)} ms  ${(ms / baseMs).toFixed(1)} x`);
}

/** Prints the throughput of each operation for many concurrent callers, which share no keys. */
async function compareTogether(cache: Cache): Promise<void> {
  for (const [name, way] of Object.entries(WAYS)) {
    let done = 0;
    const endMs = performance.now() + CALLER_MS;
    const call = async (caller: number) => {
      for (let index = 0; performance.now() < endMs; index++) {
        await way(cache, caller * 1_000 + (index % 100));
        done++;
      }
    };
    await Promise.all(Array.from({ length: CALLERS }, (_, caller) => call(caller)));
    console.log(`${CALLERS} callers: ${name.padEnd(34)} ${Math.round((done * 1_000) / CALLER_MS)} a second`);
  }
}

const cluster = await LocalCluster.start({ nodes: 3, basePort: 0 });
try {
  await using cache = await connect(cluster.url(), { timeout: 10_000 });
  await compareAlone(cache);
  await compareTogether(cache);
} finally {
  await cluster.destroy();
}
