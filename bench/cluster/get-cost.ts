// How much CPU time does a get cost, compared with another release?
//
// CPU time covers the client and all nodes. One cluster of each release runs, and they alternate in short
// rounds, so that changes in machine speed affect both. Several such pairs are measured, because identical
// processes differ by a few percent.
//
// Keys are drawn uniformly, in three states: with free memory, with a full cache that is evicting, and with
// new entries. New entries are the worst case: a replica reports their first three reads to the others.
//
// Run with `npm run bench -- get-cost FOLDER [PAIRS]`, where FOLDER holds a build of the other release.

import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { cpuMicrosOf, ownCpuMicros } from "../../src/benchmarks/load/cpu-time.ts";
import { type Servers, startRingholdNodes } from "../../src/benchmarks/peers/start-servers.ts";
import type { Cache, connect } from "../../src/index.ts";
import { packageFolder } from "../../src/local/package-folder.ts";
import { median } from "../lib/median.ts";

const [otherFolder, pairs = "6"] = process.argv.slice(2);
if (otherFolder === undefined) throw new Error("Name the folder of the release to compare with");

const KEYS = keysOf("key", 100_000);

const VALUE = "v".repeat(100);
const FILLER = "f".repeat(16_000);
const MEMORY_BYTES = 64 * 2 ** 20;
const CALLERS = 64;
const ROUNDS = 16;
const GETS_PER_ROUND = 50_000;

interface Side {
  readonly servers: Servers;
  readonly cache: Cache;
  /** The keys that the next round reads. */
  keys: readonly string[];
}

function keysOf(prefix: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `${prefix}:${index}`);
}

async function start(folder: string): Promise<Side> {
  const servers = await startRingholdNodes(
    3,
    ["--memory", String(MEMORY_BYTES)],
    join(folder, "dist/src/cli/main.js"),
  );
  const library: { connect: typeof connect } = createRequire(join(folder, "package.json"))("ringhold");
  const cache = await library.connect(`ringhold://${servers.addresses[0]}`, { timeout: 10_000 });
  return { servers, cache, keys: [] };
}

let fillers = 0;

/** Writes values that are never read. */
async function fill({ cache }: Side, bytes: number): Promise<void> {
  for (let left = bytes; left > 0; left -= FILLER.length) await cache.set(`filler:${fillers++}`, FILLER);
}

/** Writes the keys for the next rounds, and reads each of them `reads` times. */
async function storeKeys(side: Side, all: readonly string[], reads: number): Promise<void> {
  side.keys = all;
  for (let at = 0; at < all.length; at += 500) {
    const keys = all.slice(at, at + 500);
    await side.cache.setMany(keys.map((key) => [key, VALUE] as const));
    for (let count = 0; count < reads; count++) await side.cache.getMany(keys);
  }
}

/** Runs one round of gets, and returns the CPU microseconds per get of the client and nodes together. */
async function round({ cache, servers, keys }: Side): Promise<number> {
  const cpuMicros = () => ownCpuMicros() + cpuMicrosOf(servers.pids);
  const beforeMicros = cpuMicros();
  let left = GETS_PER_ROUND;
  const caller = async () => {
    while (left-- > 0) await cache.get(keys[Math.floor(Math.random() * keys.length)]!);
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  return (cpuMicros() - beforeMicros) / GETS_PER_ROUND;
}

function inTurn(turn: number): readonly number[] {
  return turn % 2 === 0 ? [0, 1] : [1, 0];
}

/** Returns each cluster's mean CPU time per get. Two warm-up rounds are not counted. */
async function compare(
  sides: readonly Side[],
  beforeRound: (side: Side) => Promise<void>,
): Promise<number[]> {
  const sums = sides.map(() => 0);
  for (let count = -2; count < ROUNDS; count++) {
    for (const index of inTurn(count)) {
      await beforeRound(sides[index]!);
      const micros = await round(sides[index]!);
      if (count >= 0) sums[index]! += micros / ROUNDS;
    }
  }
  return sums;
}

const results = {
  "memory to spare": [] as number[][],
  "full and evicting": [] as number[][],
  "first reads": [] as number[][],
};
for (let pair = 0; pair < Number(pairs); pair++) {
  // Alternate which release starts first, so that the start order favours neither.
  const folders = [packageFolder(), resolve(otherFolder)];
  const sides: Side[] = [];
  for (const index of inTurn(pair)) sides[index] = await start(folders[index]!);
  try {
    for (const side of sides) await storeKeys(side, KEYS, 3);
    results["memory to spare"].push(await compare(sides, async () => {}));
    for (const side of sides) await fill(side, 1.5 * MEMORY_BYTES);
    results["full and evicting"].push(await compare(sides, (side) => fill(side, 2 ** 19)));
    const storeNew = (side: Side) => storeKeys(side, keysOf(`new${fillers++}`, GETS_PER_ROUND / 2), 0);
    results["first reads"].push(await compare(sides, storeNew));
  } finally {
    for (const { cache, servers } of sides) await cache.close().then(() => servers.stop());
  }
}
for (const [state, runs] of Object.entries(results)) {
  const [here, other] = [0, 1].map((index) => median(runs.map((run) => run[index]!)).toFixed(2));
  const ratios = runs.map(([one, two]) => one! / two!);
  const each = ratios.map((ratio) => ratio.toFixed(3)).join(", ");
  console.log(
    `${state}: ${here} us, the other release ${other} us; ratio ${median(ratios).toFixed(3)} (${each})`,
  );
}
