// Both sides of a partition have gone on, and meet again.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { callAll } from "./callers/load.ts";
import { UNDISTURBED } from "./scenarios/invalidation.ts";
import type { Operation } from "./world/client-adapter.ts";
import { World } from "./world/world.ts";

const hashes = await loadHashes();
const KEY = "session-r";

function set(value: string): Operation {
  return { f: "set", key: KEY, value, write: "quorum", ttlMs: 0, condition: "none" };
}

test("a client of the losing side never reads what it has overwritten while its node moves to the winner", () => {
  const world = new World({ seed: 1, hashes, ...UNDISTURBED, node: { recover: "always" } });
  world.bootCluster(3);
  callAll(world, world.startClient("c1"), [set("old")]);
  const heal = world.partition(["n1", "n2", "c1"], ["n3", "c2"]);
  world.await("a recovery", () => world.eventCounts.has("majorityRecovered"), 30_000);
  const client = world.startClient("c2", [world.node("n3").address]);
  expect(callAll(world, client, [set("new")])[0]?.type).toBe("ok");
  const seen = new Set<unknown>();
  const readFor = (ms: number): void => {
    for (const untilMs = world.nowMs + ms; world.nowMs < untilMs; world.run(50))
      client.call({ f: "get", key: KEY, read: "one" }, 1_000, (settled) => {
        if (settled.ok) seen.add(settled.value);
      });
  };

  heal();
  while (world.node("n3").clusterId !== world.node("n1").clusterId) world.run(0.1);
  // The winner does not hear of the change yet.
  world.cut(["n3"], ["n1", "n2"]);
  readFor(500);
  world.healAll();
  readFor(6_000);

  expect([...seen]).toEqual([undefined]);
});

test("a node knows its cluster's age as soon as it has joined, and so gives way to no younger one", () => {
  const world = new World({ seed: 1, hashes, ...UNDISTURBED });
  world.bootCluster(1);
  world.run(5_000);
  const node = world.startNode("n2");

  while (node.clusterId === "") world.run(0.01);

  expect(node.introduce().standing?.ageMs).toBeGreaterThanOrEqual(5_000);
});
