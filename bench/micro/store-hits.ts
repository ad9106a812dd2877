// What hit ratio does the store reach, compared with lru-cache?
//
// Baseline: lru-cache with room for as many entries as the store held on average. The last column instead
// gives lru-cache the same memory, at 506 bytes per entry. Ideal: never below LRU, and ahead by the 5 to 11
// percentage points published for S3-FIFO, the store's eviction policy.
//
// Each trace has 200,000 keys and 3 million requests, of which the first third is warm-up. Every miss is
// followed by a set. Two traces are Zipf, with exponents 0.8 and 1.0. The third adds 10 % of requests for
// keys that occur only once (a scan). In the fourth, popularity shifts by 20,000 keys every 500,000 requests.
//
// Run with `npm run bench -- store-hits`.

import { parseArgs } from "node:util";
import { LRUCache } from "lru-cache";
import { slotOfKey } from "../../src/base/hashing/hash.ts";
import { Prng } from "../../src/base/hashing/prng.ts";
import { zipf } from "../../src/benchmarks/traffic/zipf.ts";
import { SegmentStore } from "../../src/core/store/segment-store.ts";
import { loadHashes } from "../../src/io/hashes.ts";

const { values: args } = parseArgs({ options: { seed: { type: "string", default: "42" } } });
const SEED = Number(args.seed);
const KEYS = 200_000;
const REQUESTS = 3_000_000;
const COUNTED_FROM = REQUESTS / 3;
const SHIFT_EVERY = 500_000;
const SHIFT_BY = 20_000;
const VALUE = new Uint8Array(100);
/** The resident memory of one lru-cache entry, as measured by `bench/micro/store-memory.ts`. */
const LRU_ENTRY_BYTES = 506;
const STORE_ENTRY_BYTES = 172;

const hashes = await loadHashes();

const traces: readonly { readonly name: string; make(prng: Prng): () => number }[] = [
  { name: "zipf 0.8", make: (prng) => zipf({ keys: KEYS, exponent: 0.8 }, prng) },
  { name: "zipf 1.0", make: (prng) => zipf({ keys: KEYS, exponent: 1 }, prng) },
  {
    name: "zipf 1.0, 10 % one-hit scan",
    make(prng) {
      const next = zipf({ keys: KEYS, exponent: 1 }, prng);
      let fresh = KEYS;
      return () => (prng.below(10) === 0 ? fresh++ : next());
    },
  },
  {
    name: "zipf 1.0, popularity shifts",
    make(prng) {
      const next = zipf({ keys: KEYS, exponent: 1 }, prng);
      let count = 0;
      return () => (next() + Math.floor(count++ / SHIFT_EVERY) * SHIFT_BY) % KEYS;
    },
  },
];

const keys: string[] = [];
function keyOf(index: number): string {
  keys[index] ??= `user:${String(index).padStart(19, "0")}`;
  return keys[index];
}

function hitRatio(next: () => number, access: (key: string) => boolean): number {
  let hits = 0;
  for (let index = 0; index < REQUESTS; index++) {
    if (access(keyOf(next())) && index >= COUNTED_FROM) hits++;
  }
  return hits / (REQUESTS - COUNTED_FROM);
}

function ofStore(next: () => number, bytesMax: number): { readonly ratio: number; readonly entries: number } {
  const store = new SegmentStore({ bytesMax }, hashes);
  let version = 1_700_000_000_000_000;
  let requests = 0;
  let held = 0;
  let samples = 0;
  const ratio = hitRatio(next, (key) => {
    const slot = slotOfKey(key);
    if (++requests > COUNTED_FROM && requests % 1_000 === 0) {
      held += store.stats().entries;
      samples++;
    }
    if (store.get(slot, key, 1) !== undefined) return true;
    version++;
    const entry = { key, version, origin: 4_000_000_000, expiresAt: 0, format: 2, value: VALUE } as const;
    store.merge(slot, { ...entry, opClient: 5, opSeq: 1, opAttempt: 1 }, 1);
    return false;
  });
  return { ratio, entries: Math.round(held / samples) };
}

function ofLru(next: () => number, max: number): number {
  const cache = new LRUCache<string, true>({ max });
  return hitRatio(next, (key) => {
    if (cache.get(key)) return true;
    cache.set(key, true);
    return false;
  });
}

const percent = (ratio: number) => `${(ratio * 100).toFixed(1)} %`.padStart(7);
console.log(`Node ${process.version}; seed ${SEED}; ${KEYS} keys, ${REQUESTS} requests`);
for (const { name, make } of traces) {
  for (const share of [0.01, 0.1]) {
    const bytesMax = Math.round(KEYS * share * STORE_ENTRY_BYTES * 1.12);
    const { ratio, entries } = ofStore(make(new Prng(SEED)), bytesMax);
    const lru = ofLru(make(new Prng(SEED)), entries);
    const lruSameBytes = ofLru(make(new Prng(SEED)), Math.floor(bytesMax / LRU_ENTRY_BYTES));
    console.log(
      `${name.padEnd(28)} ${String(entries).padStart(6)} entries (${(bytesMax / 2 ** 20).toFixed(2)} MiB): store ${percent(ratio)}, lru-cache ${percent(lru)}${ratio >= lru ? "" : " BELOW"}, lru-cache in as many bytes ${percent(lruSameBytes)}`,
    );
  }
}
