// Tests rendezvous hash scores against a BigInt reference implementation, and checks their uniformity.

import { describe, expect, test } from "vitest";
import { SLOT_COUNT } from "../../../../src/base/ids.ts";
import { BLOCK_SIZE, computeFirstChoices, score } from "../../../../src/core/ring/rendezvous-score.ts";

const MASK = 0xffff_ffffn;
const slots = Array.from({ length: SLOT_COUNT }, (_, slot) => slot);
const SEEDS = [0, 1, 0x7fffffff, 0x80000000, 0xdeadbeef, 0xffffffff];

function slowMix(value: bigint): bigint {
  let mixed = value & MASK;
  mixed = ((mixed ^ (mixed >> 16n)) * 0x85ebca6bn) & MASK;
  mixed = ((mixed ^ (mixed >> 13n)) * 0xc2b2ae35n) & MASK;
  return mixed ^ (mixed >> 16n);
}

/** The reference definition of the score, also meant for ports to other languages. */
function slowScore(slot: number, seed: number, weight: number): number {
  const seedOf = (position: number) => slowMix(BigInt(position + 1) * 0x9e3779b1n);
  let best = 0n;
  for (let copy = 0n; copy < weight; copy++) {
    const member = (BigInt(seed) + copy * 0x61c88647n) & MASK;
    const key = slowMix(seedOf(SLOT_COUNT + Math.floor(slot / 128)) ^ member);
    let place = BigInt(slot % 128);
    place = (place * (key | 1n) + (key >> 7n)) % 128n;
    place ^= place / 8n;
    place = (place * ((key >> 14n) | 1n) + (key >> 21n)) % 128n;
    place ^= place / 16n;
    const value = place * 2n ** 25n + (slowMix(seedOf(slot) ^ member) >> 7n);
    if (value > best) best = value;
  }
  return Number(best);
}

describe("score", () => {
  test("equals the definition in big integers", () => {
    for (const seed of SEEDS) {
      for (const weight of [1, 2, 5]) {
        for (let slot = 0; slot < SLOT_COUNT; slot += 61) {
          expect(score(slot, { seed, weight })).toBe(slowScore(slot, seed, weight));
        }
      }
    }
  });

  test("spreads each block's slots over all 128 strata of its range when the weight is 1", () => {
    for (const seed of SEEDS) {
      for (let start = 0; start < SLOT_COUNT; start += BLOCK_SIZE) {
        const strata = Array.from(
          { length: BLOCK_SIZE },
          (_, place) => score(start + place, { seed, weight: 1 }) >>> 25,
        );
        expect(new Set(strata).size).toBe(BLOCK_SIZE);
      }
    }
  });

  test("puts the best slots of two members at different places", () => {
    const best = SEEDS.map((seed) => slots.filter((slot) => score(slot, { seed, weight: 1 }) >>> 25 === 127));
    const shared = best.flatMap((a, index) =>
      best.slice(index + 1).map((b) => b.filter((slot) => a.includes(slot)).length),
    );

    // Each member has 128 top-scoring slots, one per block. Two members share one of them on average.
    expect(Math.max(...shared)).toBeLessThan(8);
  });
});

describe("computeFirstChoices", () => {
  test.each([1, 2, 6, 40])(
    "returns the first member with the highest score for %i members and a twin",
    (length) => {
      const members = Array.from({ length }, (_, index) => ({
        seed: SEEDS[index] ?? index,
        weight: 1 + (index % 3),
      }));

      const owners = computeFirstChoices([...members, members[0]!]);

      const scores = slots.map((slot) => members.map((each) => score(slot, each)));
      expect([...owners]).toEqual(scores.map((all) => all.indexOf(Math.max(...all))));
    },
  );
});
