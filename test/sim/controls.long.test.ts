import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../src/base/hash.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { CONTROLS } from "./controls.ts";
import { type RunResult, runOnce } from "./run-seed.ts";
import { scenarioNamed } from "./scenarios/index.ts";

/** A mutant (a deliberately broken build) that survives this many seeds counts as undetected. */
const SEEDS_MAX = 40;

/**
 * For each mutant, a seed that is known to catch it, which is tried first to save time. If a code change
 * makes that seed miss, the test only takes longer.
 */
const CATCHING_SEEDS: Readonly<Record<string, number>> = {
  "ageless-commits": 6,
  "early-ack": 2,
  "hasty-copies": 12,
  "two-decisions": 21,
  "private-uses": 5,
  "sure-teller": 27,
  "unasked-safez": 4,
  "forgets-leases": 2,
  "never-merges": 2,
  "trusts-any-snapshot": 3,
  "repeated-edits": 3,
  "empty-copies": 3,
  "no-barrier": 12,
  "no-lease": 3,
  "hasty-founder": 5,
  "reversed-events": 10,
  "no-promise": 14,
  "silent-bypass": 7,
  "no-clear-ids": 25,
  "hasty-replica": 29,
  "lone-reader": 2,
  "floors-mean-nothing": 26,
  "any-two": 2,
  "returned-heads": 2,
};

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

describe("the checkers", () => {
  test.each(CONTROLS)("catch $name: $title", ({ name, scenario, overrides, catches, firstSeed = 1 }) => {
    const seeds = Array.from({ length: SEEDS_MAX }, (_, index) => firstSeed + index);
    // Full stores and extra default reads are slow to simulate, so they are off unless the mutant asks for
    // them. Encoding every frame would take a quarter of the time and change no event.
    const options = {
      hashes,
      overrides: { isFull: false, hasDefaultReaders: false, codecEvery: 64, ...overrides },
    };

    let caught: RunResult | undefined;
    for (const seed of new Set([CATCHING_SEEDS[name] ?? firstSeed, ...seeds])) {
      const result = runOnce(seed, scenarioNamed(scenario), options);
      if (result.violation === undefined) continue;
      caught = result;
      break;
    }

    // A lost write is often first seen as a miss.
    const alsoMisses = catches.includes("no acknowledged write lost") ? ["every miss has a cause"] : [];
    expect([...catches, ...alsoMisses]).toContain(caught?.violation?.invariant);
  });
});
