// Does the store stay fast, compact and free of pauses under sustained writes?
//
// Goals: no GC pause over 10 ms, no store call over 2 ms, a p99.9 under 50 microseconds for gets, and
// resident memory within 10 % of the budget. Ideal: the same figures in the last second as in the first. The
// row `nothing` times empty calls for equally long, to show the machine's own noise.
//
// Loads:
//   overwrite  random overwrites of the same size, and half as many gets
//   mixed      60 % gets, 25 % overwrites (0.5 to 1.5 times the size), 10 % new keys, 5 % deletes
//   fill       only new keys, so the store evicts constantly
//
// Run with `npm run bench -- store-soak [--entries 5000000] [--value 100] [--memory MIB] [--seconds 60]
// [--ttl MS] [--load overwrite|mixed|fill]`.

import { parseArgs } from "node:util";
import { slotOfKey } from "../../src/base/hashing/hash.ts";
import type { Slot } from "../../src/base/ids.ts";
import type { Entry } from "../../src/core/messages/values.ts";
import { SegmentStore } from "../../src/core/store/segment-store.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { GcWatch, SlowSteps } from "../lib/slow-steps.ts";

const { values: args } = parseArgs({
  options: {
    entries: { type: "string", default: "5000000" },
    value: { type: "string", default: "100" },
    memory: { type: "string", default: "0" },
    seconds: { type: "string", default: "60" },
    load: { type: "string", default: "overwrite" },
    ttl: { type: "string", default: "0" },
  },
});
const ENTRIES = Number(args.entries);
const VALUE_SIZE = Number(args.value);
/** The store's memory budget in bytes. The default is 25 % more than the entries need. */
const MEMORY = Number(args.memory) * 2 ** 20 || Math.ceil(ENTRIES * (VALUE_SIZE + 76) * 1.25);
const TTL_MS = Number(args.ttl);
const BATCH = 2_048;
const SWEEP_EVERY_MS = 100;
const MIB = 2 ** 20;
/** How many calls slower than 2 ms are printed in detail, for each kind of call. */
const LONG_SHOWN_MAX = 20;

const hashes = await loadHashes();
const bytes = new Uint8Array(VALUE_SIZE * 2 + 64).map((_, index) => index % 251);
let version = 1_700_000_000_000_000;
let seed = 1;
let checksum = 0;

function random(below: number): number {
  seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) | 0;
  return Math.floor(((seed >>> 0) / 2 ** 32) * below);
}

function entryOf(key: string, value: Uint8Array | undefined): Entry {
  version++;
  const expiresAt =
    TTL_MS === 0 || value === undefined ? 0 : Date.now() + Math.floor(TTL_MS * (0.5 + random(1000) / 1000));
  return {
    key,
    version,
    origin: 4_000_000_000,
    expiresAt,
    format: 2,
    value,
    opClient: 5_000_000_000_000,
    opSeq: version % 1_000_000,
    opAttempt: 1,
  };
}

const keyOf = (index: number) => `user:${String(index).padStart(19, "0")}`;
const wait = () => new Promise((resolve) => setImmediate(resolve));

/** Warms up on a small store, so that the process's own growth is not counted as store memory. */
async function warmUp(): Promise<void> {
  const small = new SegmentStore({ bytesMax: 16 * MIB }, hashes);
  for (let index = 0; index < 300_000; index++) {
    const key = keyOf(random(200_000));
    small.merge(slotOfKey(key), entryOf(key, bytes.subarray(0, 20 + random(100))), Date.now());
    small.get(slotOfKey(key), key, Date.now());
    if (index % BATCH === 0) await wait();
  }
}

await warmUp();
const rssAtStart = process.memoryUsage().rss;
const store = new SegmentStore({ bytesMax: MEMORY }, hashes);
let gets = new SlowSteps();
let merges = new SlowSteps();
let sweeps = new SlowSteps(1);
let nothing = new SlowSteps();
let gc = new GcWatch();
/** The largest number of records that a single write moved, evicted or replaced. */
let recordsMax = 0;
let nextNew = ENTRIES;
let sweptMs = 0;

function get(key: string, slot: Slot): void {
  gets.time(() => {
    checksum = (checksum + (store.get(slot, key, Date.now())?.value?.length ?? 1)) % 1_000_000_007;
  });
}

function put(key: string, value: Uint8Array | undefined): void {
  const slot = slotOfKey(key);
  const entry = entryOf(key, value);
  const before = store.recordsKilledTotal;
  merges.time(() => {
    store.merge(slot, entry, Date.now());
  });
  recordsMax = Math.max(recordsMax, store.recordsKilledTotal - before);
}

const full = () => bytes.subarray(0, VALUE_SIZE);
const loads: Record<string, () => void> = {
  overwrite() {
    put(keyOf(random(ENTRIES)), full());
    if (version % 2 === 0) {
      const key = keyOf(random(ENTRIES));
      get(key, slotOfKey(key));
    }
  },
  mixed() {
    const dice = random(100);
    const key = keyOf(random(ENTRIES));
    if (dice < 60) get(key, slotOfKey(key));
    else if (dice < 85) put(key, bytes.subarray(0, (VALUE_SIZE >> 1) + random(VALUE_SIZE)));
    else if (dice < 95) put(keyOf(nextNew++), full());
    else put(key, undefined);
  },
  fill() {
    put(keyOf(nextNew++), full());
  },
};

function report(name: string, calls: number, ms: number): void {
  const stats = store.stats();
  const rss = process.memoryUsage().rss - rssAtStart;
  console.log(`${name}: ${(calls / ms / 1000).toFixed(2)} million calls a second`);
  console.log(
    `  entries ${stats.entries}, tombstones ${stats.tombstones}, evicted ${stats.evictionsTotal}, expired ${stats.expirationsTotal}`,
  );
  console.log(
    `  budget ${(MEMORY / MIB).toFixed(0)} MiB, accounted ${(stats.bytes / MIB).toFixed(0)}, resident growth ${(rss / MIB).toFixed(0)} (${(rss / stats.entries).toFixed(1)} bytes an entry; ${((100 * rss) / MEMORY).toFixed(1)} % of the budget)`,
  );
  console.log(`  get    ${gets}`);
  console.log(`  merge  ${merges}; at most ${recordsMax} records moved or evicted in one`);
  console.log(`  sweep  ${sweeps}`);
  console.log(`  nothing ${nothing}`);
  console.log(`  gc     ${gc}`);
  for (const [kind, steps] of Object.entries({ get: gets, merge: merges, sweep: sweeps, nothing })) {
    const { count, maxMs, lines } = steps.longWithout(gc);
    console.log(
      `  ${kind.padEnd(7)} over 2 ms without the collections in them: ${count} in ${(steps.spentMs / 1000).toFixed(1)} s, longest of those ${maxMs.toFixed(2)} ms`,
    );
    for (const line of lines.slice(0, LONG_SHOWN_MAX)) console.log(`          ${line}`);
  }
}

async function run(count: number, call: (index: number) => void): Promise<number> {
  for (let done = 0; done < count; done++) {
    call(done);
    if (done % BATCH === BATCH - 1) {
      if (Date.now() - sweptMs >= SWEEP_EVERY_MS) {
        sweptMs = Date.now();
        sweeps.time(() => void store.sweep(Date.now(), 500));
      }
      await wait();
    }
  }
  return count;
}

console.log(
  `Node ${process.version}; ${ENTRIES} entries of ${VALUE_SIZE} bytes, budget ${(MEMORY / MIB).toFixed(0)} MiB, load ${args.load}`,
);
let start = performance.now();
await run(ENTRIES, (index) => put(keyOf(index), full()));
report("filled", ENTRIES, performance.now() - start);

gets = new SlowSteps();
merges = new SlowSteps();
sweeps = new SlowSteps(1);
nothing = new SlowSteps();
gc = new GcWatch();
const load = loads[args.load]!;
start = performance.now();
const endMs = start + Number(args.seconds) * 1000;
let calls = 0;
let reportMs = start + 60_000;
while (performance.now() < endMs) {
  calls += await run(BATCH * 8, load);
  while (nothing.spentMs < gets.spentMs + merges.spentMs) nothing.idle();
  if (performance.now() < reportMs) continue;
  reportMs += 60_000;
  report(`after ${((performance.now() - start) / 1000).toFixed(0)} s`, calls, performance.now() - start);
}
report("ran", calls, performance.now() - start);
console.log(`checksum ${checksum}`);
