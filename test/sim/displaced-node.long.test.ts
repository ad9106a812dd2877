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

test("A full restart keeps all entries while a removed node, which once loaded a snapshot, is joining", async () => {
  const world = new World({ ...UNDISTURBED, seed: 1, hashes: await loadHashes(), snapshotEveryMs: 1_000 });
  world.bootCluster(4);
  const members = ["n2", "n3", "n4"];
  const seeds = members.map((id) => `${id}:7400`);
  loadKeys(world, world.startClient("c1", seeds), 30, "all");
  world.run(3_000);
  world.crash("n1");
  world.restart("n1");
  world.awaitSettled("n1 to restart from its snapshot", 30_000);
  const stateOfN1 = (id: string) =>
    world.node(id).status?.members.find((each) => each.id === "n1")?.ringState;
  const heal = world.partition(["n1"], members);
  world.await("n1 to be removed", () => stateOfN1("n2") === "evicted", 120_000);
  world.run(3_000);
  heal();
  const isJoining = () => stateOfN1("n1") === "joining" && world.node("n1").ringId !== "";
  world.await("n1 to be joining", isJoining, 60_000);

  for (const id of members) world.crash(id);
  world.await("n1 to look for a cluster", () => world.node("n1").clusterId === "", 60_000);
  for (const id of members) world.restart(id);
  world.awaitSettled("the members to be back", 60_000);

  expect(readLoadedKeys(world, world.startClient("c2", seeds), { count: 30, read: "quorum" })).toEqual([]);
});
