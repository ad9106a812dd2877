// A simulated cluster that pays for its work recovers from a stall, a slow node and a thin link. These runs
// use the real constants, because the scaled-down windows would limit the load.

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { LinkHealth } from "../../../src/client/core/links/link-health.ts";
import { ReadConfirmations } from "../../../src/core/read/read-confirmations.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { callAll } from "../callers/load.ts";
import { PacedLoad, type PacedLoadOptions } from "../callers/paced-load.ts";
import type { Operation } from "../world/client-adapter.ts";
import { Processors } from "../world/processors.ts";
import { createDirectClient } from "../world/subjects.ts";
import { World } from "../world/world.ts";

const hashes = await loadHashes();
const ALL = ["n1", "n2", "n3"];
const PLAIN: PacedLoadOptions["mix"] = ["get", "get", "get", "set"];
const WITH_INCREMENTS: PacedLoadOptions["mix"] = [...PLAIN, "increment"];

function startCluster(seed = 1) {
  const options = { seed, hashes, codecEvery: 1_024, storeBytesMax: 64 << 20, hasDefaultReaders: false };
  const world = new World({ ...options, createClient: createDirectClient, network: { tailChance: 0 } });
  world.bootCluster(3);
  const client = world.startClient("c1");
  world.run(2_000);
  return { world, client };
}

/**
 * Stalls nodes under load. `work` is the messages per call from `recoveryMs` after the stall, against calm.
 */
function stall(ids: readonly string[], { ms = 400, recoveryMs = 100, mix = PLAIN, seed = 1 }) {
  const { world, client } = startCluster(seed);
  const processors = new Processors(world.queue, 2);
  world.connections.processors = processors;
  const load = new PacedLoad(world, client, { callsPerSecond: 2_000, mix });
  const measure = (forMs: number) => {
    const before = processors.messagesTotal;
    const period = load.run(forMs);
    return { period, messages: (processors.messagesTotal - before) / period.calls };
  };
  load.run(5_000);
  const calm = measure(500);

  for (const id of ids) world.pause(id, ms);
  const during = load.run(ms + recoveryMs);
  const after = measure(500);
  world.run(2_000);

  const periods = [calm.period, during, after.period];
  return {
    errors: periods.flatMap(({ errors }) => errors),
    slowestMs: Math.max(...periods.map(({ slowestMs }) => slowestMs)),
    work: after.messages / calm.messages,
  };
}

describe("2,000 calls a second on two cores", () => {
  // A node that stalled alone first works off the requests of the failover, in cold code.
  test.each([
    { ids: ALL, ms: 200, recoveryMs: 50, mix: PLAIN },
    { ids: ALL, ms: 400, recoveryMs: 50, mix: PLAIN },
    // With these seeds, the nodes take over 100 ms to catch up.
    ...[1, 4, 10].map((seed) => ({ ids: ALL, ms: 300, recoveryMs: 300, mix: WITH_INCREMENTS, seed })),
    { ids: ["n2"], ms: 200, recoveryMs: 400, mix: PLAIN },
    { ids: ["n2"], ms: 400, recoveryMs: 800, mix: PLAIN },
  ])(
    "all succeed within twice a stall of $ms ms on $ids, at their usual cost $recoveryMs ms later",
    ({ ids, ...how }) => {
      const { errors, slowestMs, work } = stall(ids, how);

      expect(errors).toEqual([]);
      expect(slowestMs).toBeLessThan(2 * how.ms);
      expect(work).toBeLessThan(1.1);
    },
  );

  test.each([
    [
      "the client fails over to stalled nodes",
      () => vi.spyOn(LinkHealth.prototype, "isRunning").mockReturnValue(true),
    ],
    [
      "nodes answer their backlog by quorum",
      () => vi.spyOn(ReadConfirmations.prototype, "mayConfirm").mockReturnValue(false),
    ],
  ])("recover later from a stall of all nodes in a mutant where %s", (_, mutate) => {
    const { slowestMs } = stall(ALL, { ms: 500 });
    const spy = mutate();
    onTestFinished(() => spy.mockRestore());

    expect(stall(ALL, { ms: 500 }).slowestMs).toBeGreaterThan(slowestMs + 100);
  });
});

test("increment fails over in time when a node is 900 ms late after an episode of 400 ms", () => {
  const { world, client } = startCluster();
  const load = new PacedLoad(world, client, { callsPerSecond: 20, mix: ["increment"] });

  const periods = [0, 400, 0, 900].map((ms) => {
    const heal = world.network.slowDown("n2", ms / 2);
    const period = load.run(8_000);
    heal();
    return period;
  });
  world.run(1_000);

  expect(periods.flatMap(({ errors }) => errors)).toEqual([]);
});

test.each(["increment", "get"] as const)(
  "%s fails over in time from a node that is cut off from its peers 5 s after all nodes were slow",
  (call) => {
    const { world, client } = startCluster();
    const load = new PacedLoad(world, client, { callsPerSecond: 30, mix: [call] });
    const heals = ALL.map((id) => world.network.slowDown(id, 100));
    load.run(2_000);
    for (const heal of heals) heal();
    load.run(5_000);

    world.cut(["n1"], ["n2", "n3"]);
    const period = load.run(2_000);
    world.run(1_000);

    expect(period.errors).toEqual([]);
    expect(period.slowestMs).toBeLessThan(600);
  },
);

test.each([
  ["the client and the nodes", ALL.map((id) => ["c1", id])],
  ["the nodes", ALL.map((id, index) => [id, ALL.at(index - 1)!])],
])("set and get move 2 MB once over each link, with 20 Mbit/s between %s", (_, pairs) => {
  const { world, client } = startCluster();
  for (const [one, other] of pairs) world.network.throttle(one!, other!, 20);
  const value = "v".repeat(2e6);
  const transferMs = vi.spyOn(world.network, "transferMs");
  const operations: Operation[] = [
    { f: "set", key: "large", value, write: "quorum", ttlMs: 0, condition: "none" },
    { f: "get", key: "large", read: "one" },
  ];

  const calls = operations.flatMap((operation) => callAll(world, client, [operation]));
  world.run(3_000);

  expect(calls.map(({ type }) => type)).toEqual(["ok", "ok"]);
  expect(transferMs.mock.results.filter((result) => result.value > 100)).toHaveLength(2);
});
