// Faults on real processes under load, in short: `npm run chaos` runs the same scenarios at full length.

import { describe, expect, test } from "vitest";
import { deletesWhileAway, expiryThroughFailover } from "../../cluster/aging.ts";
import { withLocalSession } from "../../cluster/local-session.ts";
import {
  killAll,
  killOne,
  pauseOne,
  rollingKill,
  rollingRestart,
  type ScenarioResult,
} from "../../cluster/scenarios.ts";
import { LoadGenerator } from "../../src/benchmarks/traffic/load-generator.ts";

/** A rate that five nodes which have just started carry on two slow cores: more they would rightly refuse. */
const SHORT = { rate: 500, keys: 5_000, calmMs: 600 };

/**
 * Silence that fails a test. Far above what is promised (`npm run chaos` holds to that), because here the
 * nodes share two cores with whatever else a test machine does; far below what a call takes that is not moved
 * to another node.
 */
const SILENCE_MS_MAX = 3_000;

/** The promises that were not kept, in words. */
function broken({ checks, failures }: ScenarioResult): string[] {
  const notKept = checks.filter(
    ({ isKept, what, seen }) => !isKept && !(what.startsWith("longest silence") && seen <= SILENCE_MS_MAX),
  );
  return notKept.length === 0 ? [] : [...notKept.map((check) => JSON.stringify(check)), ...failures];
}

describe("five nodes under load", () => {
  test("fail no call and lose nothing when one is killed", async () => {
    expect(broken(await killOne({ ...SHORT, rounds: 2 }))).toEqual([]);
  });

  test("fail no call and lose nothing when one is paused", async () => {
    expect(broken(await pauseOne({ ...SHORT, rounds: 1, pauseMs: 3_000 }))).toEqual([]);
  });

  test("fail no call and lose nothing when all are restarted in turn", async () => {
    expect(broken(await rollingRestart(SHORT))).toEqual([]);
  });

  test("lose nothing when all are killed in turn, each as soon as the cluster is safe", async () => {
    expect(broken(await rollingKill(SHORT))).toEqual([]);
  });
});

describe("what ought to be gone", () => {
  test("stays gone when an owner comes back that was away while keys were deleted", async () => {
    expect(broken(await deletesWhileAway({ keys: 1_000, awayMs: 1_000 }))).toEqual([]);
  });

  test("goes in time, and not before, while nodes fail and join", async () => {
    expect(broken(await expiryThroughFailover({ keys: 1_000, ttlMsMax: 4_000 }))).toEqual([]);
  });
});

describe("the verdict on a load", () => {
  test("finds what is lost when keys have one copy only and its node is killed", async () => {
    const options = { nodes: 2, nodeArguments: ["--replicas", "1"], client: { timeout: 5_000 } };

    const verdict = await withLocalSession(options, async ({ cluster, cache }) => {
      const load = new LoadGenerator(cache, { keys: 1_000 });
      await load.fill();
      await cluster.kill("node-2");
      await cluster.restart("node-2");
      return load.verify();
    });

    // About half of the keys lived there.
    expect(verdict.lost).toBeGreaterThan(300);
    expect(verdict.lost).toBeLessThan(700);
  });
});

describe("a client whose nodes are all dead", () => {
  test("settles by its deadline with every address, and works again when one is back", async () => {
    expect(broken(await killAll())).toEqual([]);
  });
});
