// All five nodes restart, and some say that they are still loading their snapshots.

import { expect, test } from "vitest";
import type { MemberId } from "../../src/base/ids.ts";
import { isInRing } from "../../src/core/messages/members.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { UNDISTURBED } from "./scenarios/invalidation.ts";
import { World, type WorldOptions } from "./world/world.ts";

const NODES = ["n1", "n2", "n3", "n4", "n5"];

/** Restarts the first `count` nodes, with n1 as the founder. The rest are loading until they run. */
async function restartFirst(count: number, node: WorldOptions["node"] = {}) {
  const world = new World({
    ...UNDISTURBED,
    seed: 1,
    hashes: await loadHashes(),
    snapshotEveryMs: 1_000,
    node,
  });
  world.bootCluster(NODES.length);
  world.run(3_000);
  for (const id of NODES) world.crash(id);
  const seeds = NODES.slice(0, count).map((id) => `${id}:7400`);
  for (const id of NODES.slice(0, count)) world.startNode(id, { isFounder: false, seeds });
  const load = (seconds: number): void => {
    const loading = NODES.filter((id) => !world.node(id).isRunning) as MemberId[];
    for (let second = 0; second < seconds; second++) {
      for (const running of world.running)
        for (const member of loading) running.ask({ kind: "keepPlace", id: 1, member }, () => {});
      world.run(1_000);
    }
  };
  const ringOf = (id: string) =>
    world.node(id).status?.members.flatMap((member) => (isInRing(member.ringState) ? [member.id] : []));
  return { world, load, ringOf };
}

test("A loading member keeps its place for ten minutes, and the others are ready after ten seconds", async () => {
  const { world, load, ringOf } = await restartFirst(4);

  load(12);
  expect(world.running.map(({ status }) => status?.isReady)).toEqual([true, true, true, true]);
  load(580);
  expect(ringOf("n1")).toEqual(NODES);
  load(30);
  expect(ringOf("n1")).toEqual(NODES.slice(0, 4));
});

test("A loading member keeps its place if the founder is paused for longer than it waits for a notice", async () => {
  const { world, load, ringOf } = await restartFirst(4);
  load(15);

  world.pause("n1", 15_000);
  load(30);

  expect(ringOf("n1")).toEqual(NODES);
});

test("A founder that is cut off evicts none of the members that have finished loading meanwhile", async () => {
  const { world, load, ringOf } = await restartFirst(3);
  load(15);

  world.partition(["n1", "n2"], ["n3", "n4", "n5"]);
  for (const id of ["n4", "n5"]) world.startNode(id, { isFounder: false, seeds: ["n3:7400"] });
  world.run(30_000);

  expect(ringOf("n1")).toEqual(NODES);
});

test("No node recovers from a lost majority while that majority is loading", async () => {
  const { world, load } = await restartFirst(2, { replicas: 1, recover: "always" });

  load(40);

  expect(world.eventCounts.has("majorityRecovered")).toBe(false);
});
