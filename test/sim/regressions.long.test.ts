import { beforeAll, describe, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { REGRESSIONS } from "./regressions.ts";
import { expectHolds, type RunOptions, runOnce } from "./run-seed.ts";
import { scenarioNamed } from "./scenarios/index.ts";

let options: RunOptions;

beforeAll(async () => {
  // Encode few frames: encoding takes a quarter of the time and changes no event. Other tests encode all.
  options = { hashes: await loadHashes(), overrides: { codecEvery: 64 } };
});

describe("what once went wrong", () => {
  test.each(REGRESSIONS)("stays right in $scenario with seed $seed: $cause", (regression) => {
    const { scenario, seed, needsCodec } = regression;
    expectHolds(runOnce(seed, scenarioNamed(scenario), needsCodec ? { hashes: options.hashes } : options));
  });
});
