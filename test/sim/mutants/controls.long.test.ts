import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { type RunResult, runOnce } from "../runner/run-seed.ts";
import { scenarioNamed } from "../scenarios/index.ts";
import { CONTROLS, type Control } from "./controls.ts";

/** A mutant (a deliberately broken build) that survives this many seeds counts as undetected. */
const SEEDS_MAX = 40;

/**
 * For each mutant, a seed that is known to catch it, which is tried first to save time. If a code change
 * makes that seed miss, the test only takes longer.
 */
const CATCHING_SEEDS: Readonly<Record<string, number>> = {
  "unconfirmed-refusals": 2,
  "unrevoked-removals": 5,
  "forgotten-first": 5,
  "lasting-lease": 3,
  "early-ack": 4,
  "hasty-steps": 7,
  "hasty-replica": 5,
  "hasty-copies": 61,
  "skipped-patches": 2,
  "repeated-edits": 8,
  "repeated-takings": 3,
  "unnamed-keys": 2,
  "private-journal": 7,
  "silent-teller": 3,
  "forgotten-counts": 8,
  "ageless-commits": 6,
  "unseen-own-writes": 2,
  "refused-aborts": 2,
  "committed-batches": 2,
  "unordered-async": 6,
  "two-first-replicas": 4,
  "private-uses": 5,
  "unasked-safez": 4,
  "forgets-leases": 10,
  "never-merges": 2,
  "trusts-any-snapshot": 3,
  "empty-copies": 6,
  "no-barrier": 117,
  "no-lease": 3,
  "hasty-founder": 5,
  "reversed-events": 10,
  "no-promise": 7,
  "silent-bypass": 7,
  "any-two": 2,
  "returned-heads": 2,
  "blind-bulk": 22,
  "packed-without-tags": 2,
  "unforwarded-cutoffs": 6,
  "kept-async-writes": 2,
  "unlisted-copies": 3,
  "unlisted-versions": 37,
  "empty-histories": 12,
  "lone-witness": 2,
  "unnamed-senders": 5,
  "partial-commits": 4,
  "unchecked-digests": 14,
  "unjournaled-writes": 2,
  "unannounced-cutoffs": 10,
  "ever-warm": 2,
  "stuck-outlived-ring": 2,
  "stuck-scaled-down": 2,
  "two-decisions": 10,
  "sure-teller": 4,
  "garbled-deltas": 3,
};

/** A mutant with a higher seed is rarely caught: a change of timing makes its test take minutes. */
const EARLY_SEED_MAX = 3;

/** For each invariant, CI runs the first mutant that is caught early. The soak tier runs all. */
function runsInCi(control: Control): boolean {
  const caughtEarly = CONTROLS.filter(({ name }) => (CATCHING_SEEDS[name] ?? 1) <= EARLY_SEED_MAX);
  return control === caughtEarly.find(({ catches }) => catches[0] === control.catches[0]);
}

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

describe("the checkers", () => {
  for (const control of CONTROLS) {
    const tags = runsInCi(control) ? [] : ["soak"];
    test(`catch ${control.name}: ${control.title}`, { tags }, () => expectCaught(control));
  }
});

function expectCaught({ name, scenario, overrides, catches, firstSeed = 1 }: Control): void {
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
  if (caught?.seed !== (CATCHING_SEEDS[name] ?? firstSeed))
    console.log(`To save time, put this in CATCHING_SEEDS: "${name}": ${caught?.seed},`);
}
