import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { REGRESSIONS } from "./regressions.ts";
import { expectHolds, type RunResult, runOnce } from "./runner/run-seed.ts";
import { scenarioNamed } from "./scenarios/index.ts";

/** Some runs reach several marks. */
const results = new Map<string, RunResult>();

test.each(Object.entries(REGRESSIONS))(
  "a simulation keeps every guarantee when it reaches: %s",
  async (mark, { scenario, seed }) => {
    const run = `${scenario} ${seed}`;
    const result =
      results.get(run) ??
      runOnce(seed, scenarioNamed(scenario), {
        hashes: await loadHashes(),
        overrides: { codecEvery: 64 },
      });
    results.set(run, result);

    expectHolds(result);
    const advice = `find another seed with: npm run sim -- --once --marks --seeds 100 --scenario ${scenario}`;
    expect(result.eventCounts.has(`mark: ${mark}`), advice).toBe(true);
  },
);
