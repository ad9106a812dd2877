// Short runs of the fault scenarios of `npm run chaos`, on real processes under load. These tests assert only
// safety. The full command also checks failed calls and latency.

import { describe, expect, test } from "vitest";
import { deletesWhileAway, expiryThroughFailover } from "../../../cluster/aging.ts";
import {
  killAll,
  killOne,
  pauseOne,
  rollingKill,
  rollingRestart,
  safetyViolations,
} from "../../../cluster/scenarios.ts";
import { LoadGenerator } from "../../../src/benchmarks/traffic/load-generator.ts";
import { startCluster } from "../../../src/testing/index.ts";

const SHORT = { rate: 500, keys: 5_000, calmMs: 600 };

describe("five nodes under load", { tags: "soak" }, () => {
  test("lose nothing when one is killed", async () => {
    expect(safetyViolations(await killOne({ ...SHORT, rounds: 2 }))).toEqual([]);
  });

  test("lose nothing when one is paused", async () => {
    expect(safetyViolations(await pauseOne({ ...SHORT, rounds: 1, pauseMs: 3_000 }))).toEqual([]);
  });

  test("lose nothing when all are restarted in turn", async () => {
    expect(safetyViolations(await rollingRestart(SHORT))).toEqual([]);
  });

  test("lose nothing when all are killed in turn, each as soon as the cluster is safe", async () => {
    expect(safetyViolations(await rollingKill(SHORT))).toEqual([]);
  });
});

describe("get", () => {
  test("misses keys that were deleted while a replica was paused", async () => {
    expect(safetyViolations(await deletesWhileAway({ keys: 1_000, awayMs: 1_000 }))).toEqual([]);
  });

  test("returns a key exactly until its TTL ends, while nodes fail and join", { tags: "soak" }, async () => {
    expect(safetyViolations(await expiryThroughFailover({ keys: 1_000, ttlMsMax: 4_000 }))).toEqual([]);
  });
});

describe("LoadGenerator.verify", () => {
  test("counts lost keys when the node with their only copy is killed", async () => {
    await using cluster = await startCluster({ nodes: 2, node: { replicas: 1 } });
    const cache = await cluster.connect({ timeout: 5_000 });
    const load = new LoadGenerator(cache, { keys: 1_000 });
    await load.fill();
    await cluster.kill("node-2");
    await cluster.restart("node-2");

    const verdict = await load.verify();

    // About half of the keys were stored on the killed node.
    expect(verdict.lost).toBeGreaterThan(300);
    expect(verdict.lost).toBeLessThan(700);
  });
});

describe("a client whose nodes are all dead", () => {
  test("fails with every address, and works again when one is back", async () => {
    expect(safetyViolations(await killAll())).toEqual([]);
  });
});
