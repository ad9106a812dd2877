// What does getOrSetMany cost, beside getMany for cached rows and beside getOrSet for missing ones?
//
// Goals: cached rows cost at most 1.3 times `getMany`, and missing rows at most half of as many concurrent
// calls of `getOrSet`. Three nodes run in processes of their own. The ways take turns, and each figure is the
// median of the rounds, in microseconds for each row. The processor times include the stores after a call.
//
// Run with `npm run bench -- lists --help`.

import { setTimeout as sleep } from "node:timers/promises";
import { count, flag, listOf, readFlags } from "../src/benchmarks/flags.ts";
import { nodesCpuMicros } from "../src/benchmarks/load/cpu-time.ts";
import { startCluster } from "../src/testing/index.ts";
import { median } from "./lib/median.ts";

const KEEP = { ttl: "10m", tags: ["rows"] };
const WARM_UP_ROUNDS = 2;

const {
  sizes,
  rows: rowCount,
  rounds: roundCount,
} = readFlags("npm run bench -- lists", {
  sizes: flag("rows in one list", listOf(count()), "10,200,10000"),
  rows: flag("rows in one round", count(), "10000"),
  rounds: flag("measured rounds", count(), "5"),
});

await using cluster = await startCluster({ nodes: 3, relays: false });
const cache = await cluster.connect();
let serial = 0;

const rowOf = (id: string) => ({ id, name: `Product ${id}`, price: 5, inStock: true });
const newKeys = (size: number): string[] => Array.from({ length: size }, () => `row:${serial++}`);
const getOrSetMany = (keys: string[]) =>
  cache.getOrSetMany(keys, (missing) => new Map(missing.map((key) => [key, rowOf(key)])), KEEP);

type Way = (keys: string[]) => Promise<unknown>;

const CACHED: Readonly<Record<string, Way>> = { getMany: (keys) => cache.getMany(keys), getOrSetMany };
const MISSING: Readonly<Record<string, Way>> = {
  getOrSet: (keys) => Promise.all(keys.map((key) => cache.getOrSet(key, () => rowOf(key), KEEP))),
  getOrSetMany,
};

const nodesMicros = (): Promise<number> => nodesCpuMicros(cache.topology().members);

/** Returns the time until the calls resolve, and the processor times of the client and the nodes. */
async function measure(way: Way, lists: readonly string[][]): Promise<readonly number[]> {
  const nodesBefore = await nodesMicros();
  const [before, startMs] = [process.cpuUsage(), performance.now()];
  for (const keys of lists) await way(keys);
  const waited = (performance.now() - startMs) * 1000;
  // The read waits for the last store.
  await cache.has(lists.at(-1)!.at(-1)!);
  await sleep(20);
  const { user, system } = process.cpuUsage(before);
  const rows = lists.flat().length;
  return [waited, user + system, (await nodesMicros()) - nodesBefore].map((micros) => micros / rows);
}

async function compare(
  title: string,
  ways: typeof CACHED,
  listsOf: () => readonly string[][],
): Promise<void> {
  const samples = Object.keys(ways).map((): (readonly number[])[] => []);
  for (let round = -WARM_UP_ROUNDS; round < roundCount; round++) {
    for (const [index, way] of Object.values(ways).entries()) {
      const sample = await measure(way, listsOf());
      if (round >= 0) samples[index]!.push(sample);
    }
  }
  const [base, own] = samples.map((all) => [0, 1, 2].map((at) => median(all.map((sample) => sample[at]!))));
  const cells = ["waited", "client", "nodes"].map(
    (name, at) =>
      `${name} ${own![at]!.toFixed(1)} / ${base![at]!.toFixed(1)} = ${(own![at]! / base![at]!).toFixed(2)}`,
  );
  process.stdout.write(`${title}, getOrSetMany / ${Object.keys(ways)[0]}: ${cells.join(", ")}\n`);
}

for (const size of sizes) {
  const length = Math.ceil(rowCount / size);
  const cached = newKeys(size);
  await getOrSetMany(cached);
  await compare(`${size} cached`, CACHED, () => Array.from({ length: 4 * length }, () => cached));
  await compare(`${size} missing`, MISSING, () => Array.from({ length }, () => newKeys(size)));
}
const { loadsAlone, notKept } = cache.stats();
process.stdout.write(`loads without a lease: ${loadsAlone}, rows not stored: ${notKept}\n`);
