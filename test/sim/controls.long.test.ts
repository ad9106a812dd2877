import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../src/base/hash.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { CONTROLS } from "./controls.ts";
import { type RunResult, runOnce } from "./run-seed.ts";
import { scenarioNamed } from "./scenarios/index.ts";

/** A broken variant that survives this many seeds shows that the checkers do not see it. */
const SEEDS_MAX = 40;

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

describe("the checkers", () => {
  test.each(CONTROLS)("catch $name: $title", ({ scenario, overrides, catches, firstSeed = 1 }) => {
    let caught: RunResult | undefined;
    for (let seed = firstSeed; seed < firstSeed + SEEDS_MAX && caught === undefined; seed++) {
      // Full stores take longer to simulate: only the mutants that ask for them get them.
      const options = { hashes, overrides: { isFull: false, ...overrides } };
      const result = runOnce(seed, scenarioNamed(scenario), options);
      if (result.violation !== undefined) caught = result;
    }

    // A lost write is often first seen as a miss.
    const alsoMisses = catches.includes("no acknowledged write lost") ? ["every miss has a cause"] : [];
    expect([...catches, ...alsoMisses]).toContain(caught?.violation?.invariant);
  });
});
