// What do building the hash ring and looking up a key cost, and how much data does a join move?
//
// Baselines: classic consistent hashing with 256 random tokens per member and a binary search, and xxHash32
// in WebAssembly for hashing keys.
//
// Ideal: building a ring of 50 members blocks the event loop for well under 20 ms. A replica lookup is one
// array access, and hashing takes a few nanoseconds per key byte. All members own equal shares, and a join
// moves only the new member's share.
//
// Each lookup sample is a batch of 10,000 calls in a fixed random order. Run with `npm run bench -- ring`.

import { Bench } from "tinybench";
import { mix32, slotOfKey } from "../src/base/hashing/hash.ts";
import { Prng } from "../src/base/hashing/prng.ts";
import { type MemberId, SLOT_COUNT, type Slot } from "../src/base/ids.ts";
import { describeEnvironment } from "../src/benchmarks/environment.ts";
import { Ring, type RingMember, ringParameters } from "../src/core/ring/ring.ts";
import {
  idealMovedCopiesShare,
  idealMovedShare,
  movedCopiesShare,
  movedShare,
} from "../src/core/ring/ring-diff.ts";
import { loadHashes } from "../src/io/hashes.ts";
import { printPercentiles } from "./lib/print-percentiles.ts";

const SEED = 1;
const BATCH = 10_000;
const TOKENS_PER_MEMBER = 256;
const REPLICAS = 3;
const SIZES = [5, 50];

const hashes = await loadHashes();
const prng = new Prng(SEED);
const keys = Array.from(
  { length: BATCH },
  (_, index) => `user:${String(prng.below(1e9)).padStart(9, "0")}:cart:${index % 10}`,
);
const slots = Array.from({ length: BATCH }, () => prng.below(SLOT_COUNT) as Slot);
const points = Array.from({ length: BATCH }, () => prng.uint32());
let checksum = 0;

const members = (count: number): RingMember[] =>
  Array.from({ length: count }, (_, index) => ({ id: `node-${index + 1}` as MemberId, weight: 1, zone: "" }));
const buildRing = (count: number): Ring => Ring.build(members(count), ringParameters(REPLICAS), hashes);

/** Builds the baseline ring. Each number packs a token and its member, so one numeric sort orders both. */
function buildTokenRing(count: number): Float64Array {
  const tokens = new Float64Array(count * TOKENS_PER_MEMBER);
  members(count).forEach(({ id }, member) => {
    for (let token = 0; token < TOKENS_PER_MEMBER; token++) {
      tokens[member * TOKENS_PER_MEMBER + token] = mix32(hashes.hash32(id, token)) * 1024 + member;
    }
  });
  return tokens.sort();
}

function tokenOwner(tokens: Float64Array, point: number): number {
  let low = 0;
  let high = tokens.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (tokens[middle]! < point * 1024) low = middle + 1;
    else high = middle;
  }
  return tokens[low === tokens.length ? 0 : low]! % 1024;
}

function batch<T>(items: readonly T[], call: (item: T) => number): () => void {
  return () => {
    let sum = 0;
    for (const item of items) sum += call(item);
    checksum = (checksum + sum) % 1_000_000_007;
  };
}

const build = new Bench({ time: 1_500, warmupTime: 500 });
const lookup = new Bench({ time: 800, warmupTime: 300 });
for (const count of SIZES) {
  const ring = buildRing(count);
  const tokenRing = buildTokenRing(count);
  build.add(`build, ${count} members`, () => {
    checksum = (checksum + buildRing(count).preferenceList(0 as Slot).length) % 1_000_000_007;
  });
  build.add(`build token ring, ${count} members`, () => {
    checksum = (checksum + buildTokenRing(count).length) % 1_000_000_007;
  });
  lookup.add(
    `preferenceList, ${count} members`,
    batch(slots, (slot) => ring.preferenceList(slot).length),
  );
  lookup.add(
    `token ring owner, ${count} members`,
    batch(points, (point) => tokenOwner(tokenRing, point)),
  );
}
lookup.add("slotOfKey, 21 bytes", batch(keys, slotOfKey));
lookup.add(
  "xxHash32, 21 bytes",
  batch(keys, (key) => hashes.hash32(key)),
);
await build.run();
await lookup.run();

function reportBalance(count: number): void {
  const [before, after] = [buildRing(count), buildRing(count + 1)];
  const peak = (countOf: (id: MemberId) => number, copies: number): string =>
    (Math.max(...before.members.map(({ id }) => countOf(id))) / ((copies * SLOT_COUNT) / count)).toFixed(3);
  const owners = movedShare(before, after) / idealMovedShare(before, after);
  const copies = movedCopiesShare(before, after) / idealMovedCopiesShare(before, after);
  console.log(
    `${String(count).padStart(3)} members: peak/mean primaries ${peak((id) => before.slotsOwnedBy(id), 1)}, copies ` +
      `${peak((id) => before.slotsReplicatedBy(id), REPLICAS)}; a join moves ${owners.toFixed(3)} times the ideal, ` +
      `copies ${copies.toFixed(3)}`,
  );
}

console.log(describeEnvironment());
console.log(
  `seed ${SEED}; ${SLOT_COUNT} slots, ${REPLICAS} replicas, ${TOKENS_PER_MEMBER} tokens in the baseline`,
);
printPercentiles(build, { unit: "ms", perMs: 1, digits: 2 });
printPercentiles(lookup, { unit: "ns/call", perMs: 1e6 / BATCH, digits: 1 });
for (const count of [3, 5, 10, 20, 50]) reportBalance(count);
console.log(`checksum ${checksum}`);
