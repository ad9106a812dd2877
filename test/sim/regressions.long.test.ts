import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { REGRESSIONS } from "./regressions.ts";
import { expectHolds, runOnce } from "./run-seed.ts";
import { scenarioNamed } from "./scenarios/index.ts";

test.each(Object.entries(REGRESSIONS))(
  "a simulation keeps every guarantee when it reaches: %s",
  async (mark, { scenario, seed }) => {
    const result = runOnce(seed, scenarioNamed(scenario), {
      hashes: await loadHashes(),
      overrides: { codecEvery: 64 },
    });

    expectHolds(result);
    const advice = `find another seed with: npm run sim -- --once --marks --seeds 100 --scenario ${scenario}`;
    expect(result.eventCounts.has(`mark: ${mark}`), advice).toBe(true);
  },
);
