// What does one call to the in-memory store cost?
//
// Baselines and ideal: lru-cache with a byte budget, and a Map. Both copy the value on `set`, as the store
// does. The store also maintains versions, hash slots, digests and expiry. Goal: 1 to 2 microseconds a call.
//
// Each sample is the mean of 1,000 calls on keys in a fixed random order, so the percentiles understate
// single slow calls, such as GC pauses. Run with `npm run bench -- store`.

import { LRUCache } from "lru-cache";
import { Bench } from "tinybench";
import { slotOfKey } from "../src/base/hashing/hash.ts";
import { Prng } from "../src/base/hashing/prng.ts";
import type { Slot } from "../src/base/ids.ts";
import { describeEnvironment } from "../src/benchmarks/environment.ts";
import type { Entry } from "../src/core/messages/values.ts";
import { SegmentStore } from "../src/core/store/segment-store.ts";
import type { Store } from "../src/core/store/store.ts";
import { loadHashes } from "../src/io/hashes.ts";
import { printPercentiles } from "./lib/print-percentiles.ts";

const SEED = 1;
const HELD = 100_000;
/** The size of the pool of new keys. It is large enough that a key is evicted long before it is reused. */
const NEW_KEYS = 300_000;
const KEY_LENGTH = 24;
const VALUE_SIZE = 100;
const BATCH = 1_000;
const WALL_MS = 1_700_000_000_000;
const CHARGE = KEY_LENGTH + VALUE_SIZE;

const hashes = await loadHashes();
const frame = new Uint8Array(64 * 1024).map((_, index) => index % 256);
const order = new Prng(SEED).shuffled(Array.from({ length: HELD }, (_, index) => index));
let version = 1_700_000_000_000_000;
let checksum = 0;

interface Placed {
  readonly key: string;
  readonly slot: Slot;
}

function keysNamed(prefix: string, count: number): Placed[] {
  return Array.from({ length: count }, (_, index) => {
    const key = prefix + String(index).padStart(KEY_LENGTH - prefix.length, "0");
    return { key, slot: slotOfKey(key) };
  });
}

const held = keysNamed("held:", HELD);
const absent = keysNamed("absent:", HELD);
const fresh = keysNamed("fresh:", NEW_KEYS);

/** Returns a value as a view into a larger buffer, which is how values arrive from the network. */
function someValue(index: number): Uint8Array {
  const start = (index * 64) % (frame.length - VALUE_SIZE);
  return frame.subarray(start, start + VALUE_SIZE);
}

const copyOfValue = (index: number): Uint8Array => new Uint8Array(someValue(index));

function someEntry(key: string, index: number, expiresAt: number): Entry {
  version++;
  return {
    key,
    version,
    origin: 4_000_000_000,
    expiresAt,
    format: 2,
    value: someValue(index),
    opClient: 5_000_000_000_000,
    opSeq: index,
    opAttempt: 1,
  };
}

/** Returns a store with room for `HELD` entries, plus a few percent to spare. */
function fullStore(expiresAt = 0): Store {
  const store = new SegmentStore({ bytesMax: HELD * 200 }, hashes);
  for (const [index, { key, slot }] of held.entries()) {
    store.merge(slot, someEntry(key, index, expiresAt === 0 ? 0 : expiresAt + index), WALL_MS);
  }
  return store;
}

function fullMap(): Map<string, Uint8Array> {
  return new Map(held.map(({ key }, index) => [key, copyOfValue(index)]));
}

function fullCache(): LRUCache<string, Uint8Array> {
  const cache = new LRUCache<string, Uint8Array>({
    maxSize: HELD * CHARGE,
    sizeCalculation: () => CHARGE,
  });
  for (const [index, { key }] of held.entries()) cache.set(key, copyOfValue(index));
  return cache;
}

const bench = new Bench({ time: 1_000, warmupTime: 300 });

/** Adds a task that makes `BATCH` calls. Each run continues through `keys` where the last one stopped. */
function addTask(
  name: string,
  keys: readonly Placed[],
  call: (placed: Placed, index: number) => number,
): void {
  let position = 0;
  bench.add(name, () => {
    for (let count = 0; count < BATCH; count++) {
      const index = keys.length === HELD ? order[position]! : position;
      checksum = (checksum + call(keys[index]!, index)) % 1_000_000_007;
      position = (position + 1) % keys.length;
    }
  });
}

function addStoreTasks(): void {
  const read = fullStore();
  addTask("segments get hit", held, ({ slot, key }) => read.get(slot, key, WALL_MS)!.value!.length);
  addTask("segments get miss", absent, ({ slot, key }) => Number(read.get(slot, key, WALL_MS) === undefined));
  const written = fullStore();
  addTask("segments merge overwrite", held, ({ slot, key }, index) =>
    stored(written, slot, someEntry(key, index, 0)),
  );
  const expiring = fullStore(WALL_MS + 3_600_000);
  addTask("segments merge overwrite, ttl", held, ({ slot, key }, index) =>
    stored(expiring, slot, someEntry(key, index, WALL_MS + 3_600_000 + (version % 1_000_000))),
  );
  const growing = fullStore();
  addTask("segments merge new, evicting", fresh, ({ slot, key }, index) =>
    stored(growing, slot, someEntry(key, index, 0)),
  );
}

function stored(store: Store, slot: Slot, entry: Entry): number {
  return store.merge(slot, entry, WALL_MS).status === "stored" ? 1 : 0;
}

function addBaselineTasks(): void {
  const read = fullCache();
  addTask("lru-cache get hit", held, ({ key }) => read.get(key)!.length);
  addTask("lru-cache get miss", absent, ({ key }) => Number(read.get(key) === undefined));
  const written = fullCache();
  addTask("lru-cache set overwrite", held, ({ key }, index) => written.set(key, copyOfValue(index)).size);
  const map = fullMap();
  addTask("map get hit", held, ({ key }) => map.get(key)!.length);
  addTask("map set overwrite", held, ({ key }, index) => map.set(key, copyOfValue(index)).size);
  const growing = fullCache();
  addTask(
    "lru-cache set new, evicting",
    fresh,
    ({ key }, index) => growing.set(key, copyOfValue(index)).size,
  );
}

addStoreTasks();
addBaselineTasks();
await bench.run();

console.log(describeEnvironment());
console.log(`seed ${SEED}; ${HELD} entries, keys of ${KEY_LENGTH}, values of ${VALUE_SIZE} bytes`);
printPercentiles(bench, { unit: "ns/call", perMs: 1e6 / BATCH, digits: 0 });
console.log(`checksum ${checksum}`);
