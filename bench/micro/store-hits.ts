// Question: how often does the off-heap store hold what is asked for, against lru-cache?
// Baseline: lru-cache with room for as many entries.
// Ideal: S3-FIFO's published lead over LRU (some 5 to 11 points on skewed traces of this size), and never
// below LRU.
//
// Traces: 200,000 keys, 3 million requests, the first third not counted; a miss is followed by a set. Zipf
// with exponents 0.8 and 1.0; Zipf 1.0 with a tenth of requests to keys that come only once (a scan); Zipf
// 1.0 whose popularity shifts by a tenth of the keys every 500,000 requests. The store is given bytes,
// lru-cache a number of entries: the mean number that the store held in the counted part, so that the two
// differ in what they keep and not in how much. The last column gives lru-cache the same bytes of resident
// memory instead, at 506 bytes an entry.
//
// Run: `npm run bench -- store-hits`

import { parseArgs } from "node:util";
import { LRUCache } from "lru-cache";
import { slotOfKey } from "../../src/base/hash.ts";
import { Prng } from "../../src/base/prng.ts";
import { SegmentStore } from "../../src/core/store/segment-store.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { zipf } from "../lib/zipf.ts";

const { values: args } = parseArgs({ options: { seed: { type: "string", default: "42" } } });
const SEED = Number(args.seed);
const KEYS = 200_000;
const REQUESTS = 3_000_000;
const COUNTED_FROM = REQUESTS / 3;
const SHIFT_EVERY = 500_000;
const SHIFT_BY = 20_000;
const VALUE = new Uint8Array(100);
/**
 * What an entry of lru-cache with a Uint8Array took in resident memory, from `bench/micro/store-memory.ts`
 * and the like.
 */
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
