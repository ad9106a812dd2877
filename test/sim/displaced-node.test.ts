import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { loadKeys, readLoadedKeys } from "./callers/load.ts";
import { UNDISTURBED } from "./scenarios/invalidation.ts";
import { World } from "./world/world.ts";

test("A full restart keeps all entries while a displaced node without seeds is left running", async () => {
  const world = new World({ ...UNDISTURBED, seed: 1, hashes: await loadHashes(), snapshotEveryMs: 1_000 });
  world.bootCluster(3);
  const displaced = world.node("n1");
  const twin = world.startTwin("n1");
  world.await("the twin to be ready", () => twin.status?.isReady === true, 30_000);
  const seeds = [twin.address, "n2:7400", "n3:7400"];
  loadKeys(world, world.startClient("c1", seeds), 30, "all");
  world.run(3_000);
  const members = ["n1", "n2", "n3"];

  for (const id of members) world.crash(id);
  world.run(30_000);
  expect(displaced.status?.isReady).toBe(false);
  const restarted = members.map((id) => world.startNode(id, { seeds: [...seeds, displaced.address] }));
  world.await("the members to be ready", () => restarted.every(({ status }) => status?.isReady), 60_000);

  expect(readLoadedKeys(world, world.startClient("c2", seeds), { count: 30, read: "quorum" })).toEqual([]);
});
