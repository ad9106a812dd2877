// Would rebalancing gain from transferring the hash slots with the most hot entries first?
//
// Keys with Zipf popularity are spread over the slots. An entry is hot if it was read at least twice, which a
// store can tell. The output is the share of reads covered after part of the slots has been transferred. It
// compares three orders: by slot number, by hot entries, and by true read share, which no store knows.
//
// Ideal: the first few slots cover all reads. Run with `npm run bench -- hot-slots`.

import { Prng } from "../../src/base/prng.ts";

const KEYS = 300_000;
const SLOTS = 16_384;
const READS = 1_000_000;
const EXPONENT = 0.99;
const ROUNDS = 20;
const PARTS = [0.1, 0.25, 0.5];

const prng = new Prng(1);
const weights = Float64Array.from({ length: KEYS }, (_, rank) => 1 / (rank + 1) ** EXPONENT);
const total = weights.reduce((sum, weight) => sum + weight, 0);
const orders = ["order of slots", "most hot entries first", "most read first"] as const;
const means = orders.map(() => PARTS.map(() => 0));

for (let round = 0; round < ROUNDS; round++) {
  const reads = new Float64Array(SLOTS);
  const hot = new Float64Array(SLOTS);
  for (const weight of weights) {
    const slot = prng.below(SLOTS);
    reads[slot]! += weight / total;
    if ((READS * weight) / total >= 2) hot[slot]! += 1;
  }
  const heats = [new Float64Array(SLOTS), hot, reads];
  for (const [index, heat] of heats.entries()) {
    const order = Array.from({ length: SLOTS }, (_, slot) => slot).sort((a, b) => heat[b]! - heat[a]!);
    for (const [part, share] of PARTS.entries()) {
      const there = order.slice(0, Math.round(share * SLOTS));
      means[index]![part]! += there.reduce((sum, slot) => sum + reads[slot]!, 0) / ROUNDS;
    }
  }
}

const percent = (share: number): string => `${(100 * share).toFixed(0)} %`;
for (const [index, name] of orders.entries()) {
  const shares = PARTS.map((part, at) => `${percent(means[index]![at]!)} after ${percent(part)}`);
  console.log(`${name}: ${shares.join(", ")} of the slots`);
}
