import { beforeAll, describe, test } from "vitest";
import { loadHashes } from "../../../src/io/hashes.ts";
import { expectHolds, type RunOptions, runOnce } from "../runner/run-seed.ts";
import { SCENARIOS, scenarioNamed } from "./index.ts";

/** more-seeds.long.test.ts runs more, and `npm run sim` as many as you like. */
const SEED = 1;
/** The slowest scenarios, which more-seeds.long.test.ts runs. */
const LONG: readonly string[] = [
  ...["long-cut", "surge", "gray", "behind", "evicted-pair", "one-way", "rolling-crash", "async-crash"],
  ...[
    "pause",
    "clock",
    "forgetful",
    "large-slot",
    "clearing",
    "dense",
    "platform",
    "lost-majority",
    "split-brain",
    "nearest",
    "watch",
  ],
];

let options: RunOptions;

beforeAll(async () => {
  options = { hashes: await loadHashes() };
});

describe("a simulated cluster", () => {
  test.each(SCENARIOS.filter(({ name }) => !LONG.includes(name)))(
    `holds in "$name" with seed ${SEED}: $title`,
    ({ name }) => {
      expectHolds(runOnce(SEED, scenarioNamed(name), options));
    },
    400_000,
  );
});
