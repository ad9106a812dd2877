// A member's death holds up the steps of a ring change until it returns or is evicted.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { World } from "./world/world.ts";

test.each(["n2", "n6"])("joiners get ready and stay so when %s dies in the first step", async (victim) => {
  const hashes = await loadHashes();
  const world = new World({ seed: 1, hashes, isFull: false, hasDefaultReaders: false });
  world.bootCluster(3);
  const joiners = ["n4", "n5", "n6"].map((id) => world.startNode(id)).slice(0, 2);
  const isInSteps = () => world.rings.get(world.node("n1").ringId)?.ends !== undefined;
  for (let ms = 0; ms < 30_000 && !isInSteps(); ms++) world.run(1);
  const areReady = () => joiners.every(({ status }) => status?.isReady);

  world.crash(victim);

  world.await("the joiners to be ready", areReady, 10_000);
  expect(isInSteps()).toBe(true);
  world.restart(victim);
  world.await("the change to end", () => world.isSettled || !areReady(), 30_000);
  expect(world.isSettled).toBe(true);
});
