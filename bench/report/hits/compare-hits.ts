// Replays generated traces on the store and on lru-cache, and counts their hits.
//
// The first third of a trace is warm-up, and every miss is followed by a set. lru-cache gets room for as many
// entries as the store held on average. Ideally the store is ahead by the 5 to 11 percentage points that are
// published for S3-FIFO, its eviction policy.

import { LRUCache } from "lru-cache";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { Prng } from "../../../src/base/hashing/prng.ts";
import { zipf } from "../../../src/benchmarks/traffic/zipf.ts";
import { SegmentStore } from "../../../src/core/store/segment-store.ts";
import { loadHashes } from "../../../src/io/hashes.ts";

/** The sizes of the store, as fractions of the keys that fit. */
export const SHARES = [0.01, 0.1] as const;
const KEYS = 200_000;
const REQUESTS = 3_000_000;
const COUNTED_FROM = REQUESTS / 3;
const SHIFT_EVERY = 500_000;
const SHIFT_BY = 20_000;
const VALUE = new Uint8Array(100);
const STORE_ENTRY_BYTES = 172;

const hashes = await loadHashes();

interface Trace {
  readonly name: string;
  make(prng: Prng): () => number;
}

/** The store's size and hit ratio, and the hit ratio of lru-cache with as many entries. */
type Hits = Readonly<Record<"entries" | "ratio" | "lru", number>>;

export const TRACES: readonly Trace[] = [
  { name: "zipf 0.8", make: (prng) => zipf({ keys: KEYS, exponent: 0.8 }, prng) },
  {
    name: "zipf 1.0, popularity shifts",
    make(prng) {
      const next = zipf({ keys: KEYS, exponent: 1 }, prng);
      let count = 0;
      return () => (next() + Math.floor(count++ / SHIFT_EVERY) * SHIFT_BY) % KEYS;
    },
  },
];

/** Replays the trace on caches with room for about `share` of its keys. */
export function compareHits(
  { make }: Trace,
  { share, seed }: Readonly<Record<"share" | "seed", number>>,
): Hits {
  const bytesMax = Math.round(KEYS * share * STORE_ENTRY_BYTES * 1.12);
  const { ratio, entries } = ofStore(make(new Prng(seed)), bytesMax);
  return { entries, ratio, lru: ofLru(make(new Prng(seed)), entries) };
}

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
