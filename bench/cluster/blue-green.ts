// How long does a blue-green deploy take when the stores are full?
//
// Three nodes are filled until they evict, and then serve reads and writes of new keys. Three new nodes
// start. When they are ready, or after `--overlap` seconds, the old ones get SIGTERM together.
//
// Goal: the old nodes exit well within `stopTimeout` (20 s), and no call fails. Ideal: each new node receives
// each entry once.
//
// Run with `npm run bench -- blue-green [--megabytes 256] [--value 1000] [--rate 500] [--overlap 60]`.
// Needs Linux.

import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { Instance } from "../../cluster/lifecycles/instance.ts";
import { Platform } from "../../cluster/lifecycles/platform.ts";
import { untilSettled } from "../../cluster/lifecycles/run.ts";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { type Cache, connect } from "../../src/index.ts";
import { type CallsMade, callAtRate } from "../lib/call-at-rate.ts";

const { values: args } = parseArgs({
  options: {
    megabytes: { type: "string", default: "256" },
    value: { type: "string", default: "1000" },
    rate: { type: "string", default: "500" },
    overlap: { type: "string", default: "60" },
  },
});
const VALUE = "x".repeat(Number(args.value));
const BATCH = Math.ceil(2 ** 21 / (VALUE.length + 100));
/** One call in this many writes a new key, which evicts another. */
const WRITE_EVERY = 5;

const keyOf = (index: number): string => `some:kind:of:key:${1_000_000 + index}`;
const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, each) => sum + each, 0);

/** Writes until the node evicts. Returns the number of keys. */
async function fill(cache: Cache, node: Instance): Promise<number> {
  let keys = 0;
  while ((await node.status()).store.evictionsTotal === 0) {
    const entries = Array.from({ length: BATCH }, () => [keyOf(keys++), VALUE] as const);
    await cache.setMany(entries, { timeout: 60_000 });
  }
  return keys;
}

/** Returns a function that makes calls for as long as a step of the deploy takes, and prints the result. */
function measurer(cache: Cache, filled: number): (name: string, step: Promise<unknown>) => Promise<void> {
  let keys = filled;
  const make = (index: number): Promise<unknown> =>
    index % WRITE_EVERY === 0 ? cache.set(keyOf(keys++), VALUE) : cache.get(keyOf((index * 7_919) % keys));
  return async (name, step) => {
    const startMs = performance.now();
    const over = new AbortController();
    const rate = Number(args.rate);
    const calls: Promise<CallsMade> = callAtRate({ ms: Infinity, rate, make, signal: over.signal });
    await step.finally(() => over.abort());
    const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
    const { times, failed } = await calls;
    const [p50, p99] = [50, 99].map((percent) => times.percentileMs(percent).toFixed(1));
    console.log(`${name}: ${seconds} s, p50 ${p50} ms, p99 ${p99} ms, failed ${JSON.stringify(failed)}`);
  };
}

await Platform.with({ memory: `${args.megabytes}mb` }, async (platform) => {
  const blue = await platform.start(platform.newMachines(3));
  await untilSettled(platform);
  await using cache = await connect(`ringhold://${blue[0]!.options.listen}`);
  const measure = measurer(cache, await fill(cache, blue[0]!));
  await untilSettled(platform);
  await measure("before", sleep(2_000));
  const before = sumOf((await platform.statuses()).map(({ store }) => store.entries));

  const starting = platform.start(
    platform.newMachines(3).map((node) => ({ ...node, readyTimeout: `${args.overlap}s` })),
  );
  await measure("new nodes start", starting);
  await measure("old nodes stop", platform.stop(blue));
  const cutShort = platform.log.filter((line) => line.includes("raise stopTimeout")).length;
  const statuses = await platform.statuses();
  const held = sumOf(statuses.map(({ store }) => store.entries));
  const received = sumOf(statuses.map(({ copied }) => copied.entriesTotal));
  const cpuSeconds = cpuMicrosOf((await starting).map(({ pid }) => pid)) / 1e6;
  console.log(`entries per old node: ${Math.round(before / 3)}; nodes that reached stopTimeout: ${cutShort}`);
  console.log(
    `new nodes hold ${(held / before).toFixed(2)} times that, and received ${(received / before).toFixed(2)} times`,
  );
  console.log(`CPU time per new node: ${(cpuSeconds / 3).toFixed(1)} s`);
  if (cutShort > 0) process.exitCode = 1;
});
