import { beforeAll, describe, expect, test } from "vitest";
import { loadHashes } from "../../../src/io/hashes.ts";
import { expectHolds, type RunOptions, type RunResult, runOnce, runSeed } from "../runner/run-seed.ts";
import { COMPARED_EVERY } from "../world/codec.ts";
import { SCENARIOS, scenarioNamed } from "./index.ts";
import { swarm } from "./swarm.ts";

/** Even seeds run with full stores. `npm run sim` runs as many seeds as you like. */
const SEED = 2;
/** The slowest scenarios, which are not run with seed 1 as well. */
const SLOW = [
  "behind",
  "pause",
  "forgetful",
  "clearing",
  "dense",
  "surge",
  "gray",
  "evicted-pair",
  "one-way",
  "rolling-crash",
  "async-crash",
  "clock",
  "platform",
  "lost-majority",
  "split-brain",
  "nearest",
  "watch",
  "large-slot",
];
const SWARM_SEEDS = [3, 4, 5, 6, 7, 8];

let options: RunOptions;
/** Encodes only the frames whose round trip is compared. That is faster, and changes no event. */
let sampled: RunOptions;

beforeAll(async () => {
  options = { hashes: await loadHashes() };
  sampled = { ...options, overrides: { codecEvery: COMPARED_EVERY } };
});

describe("a simulated cluster", () => {
  test.each(SCENARIOS.filter(({ name }) => !SLOW.includes(name)))(
    'holds in "$name" with seed 1: $title',
    (scenario) => expectHolds(runOnce(1, scenario, sampled)),
  );

  test.each([...SLOW, "batched-commits", "full-budget"])(`holds in "%s" with seed ${SEED}`, (name) => {
    expectHolds(runOnce(SEED, scenarioNamed(name), sampled));
  });

  test("repeats a swarm of faults byte for byte", () => {
    expectHoldsUnderLoad(runSeed(SEED, swarm, options));
  });

  test.each(SCENARIOS)(
    `holds in "$name" with seed ${SEED}, twice in the same way: $title`,
    { tags: "soak" },
    ({ name }) => {
      expectHolds(runSeed(SEED, scenarioNamed(name), options));
    },
  );

  test.each(SWARM_SEEDS)("breaks no promise in a swarm of faults with seed %i", { tags: "soak" }, (seed) => {
    expectHoldsUnderLoad(runOnce(seed, swarm, options));
  });
});

/** A run in which almost no operation succeeds would pass the checkers without testing anything. */
function expectHoldsUnderLoad(result: RunResult): void {
  expectHolds(result);
  expect(result.operations.ok).toBeGreaterThan(100);
}
