// The first node has no seeds, and restarts beside its cluster.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { callAll, loadKeys, readLoadedKeys } from "./callers/load.ts";
import { UNDISTURBED } from "./scenarios/invalidation.ts";
import { World } from "./world/world.ts";

const hashes = await loadHashes();
const KEYS = 10;

function clusterWithoutFounder(snapshotEveryMs: number): World {
  const world = new World({ seed: 1, hashes, ...UNDISTURBED, snapshotEveryMs });
  // The new cluster is meant to exist for a moment, unused.
  world.drillHosts.add("n1");
  world.bootCluster(3);
  loadKeys(world, world.startClient("c1"), KEYS, "all");
  world.run(2 * snapshotEveryMs);
  world.crash("n1");
  world.run(3_000);
  return world;
}

test.each([
  { snapshotEveryMs: 0, cutMs: 500, what: "is not dialled at once" },
  { snapshotEveryMs: 500, cutMs: 25_000, what: "has a snapshot, and its members are silent" },
])("a node without seeds serves no second cache when it $what", ({ snapshotEveryMs, cutMs }) => {
  const world = clusterWithoutFounder(snapshotEveryMs);
  const heal = world.partition(["n1"], ["n2", "n3"]);
  const node = world.startNode("n1", { isFounder: true, mayHaveCluster: true });
  const client = world.startClient("c2", [node.address]);

  expect(world.runUntil(() => node.status?.isReady === true, cutMs)).toBe(false);
  heal();
  const [set] = callAll(world, client, [
    { f: "set", key: "new-r", value: "1", write: "quorum", ttlMs: 0, condition: "none" },
  ]);
  world.awaitSettled("the node to be back", 60_000);

  expect(readLoadedKeys(world, client, { count: KEYS, read: "quorum" })).toEqual([]);
  const [get] = callAll(world, client, [{ f: "get", key: "new-r", read: "quorum" }]);
  expect(get?.value === "1" || set?.type !== "ok").toBe(true);
});

function founderWithoutMembers(options: { readonly recover?: "always" }) {
  const world = clusterWithoutFounder(500);
  world.partition(["n1"], ["n2", "n3"]);
  for (const id of ["n2", "n3"]) world.nodes.get(id)?.stop();
  world.run(1_000);
  return { world, node: world.startNode("n1", { isFounder: true, mayHaveCluster: true, ...options }) };
}

test("a node without seeds logs the removal that ends its wait when its members stay silent", () => {
  const { world, node } = founderWithoutMembers({});

  world.run(15_000);

  expect(node.status?.isReady).toBe(false);
  expect(world.eventCounts.has("recoveryBlocked")).toBe(true);

  node.ask({ kind: "command", id: 1, command: "evict", member: "n2" }, () => {});

  expect(world.runUntil(() => node.status?.isReady === true, 25_000)).toBe(true);
});

test.each([
  { machines: ["m4", "m5"], isReady: true, what: "two new machines" },
  { machines: ["m4", "m4"], isReady: false, what: "two new nodes of one machine" },
  { machines: ["n1", "m4"], isReady: false, what: "one new machine, and a new node of its own" },
])("a node without seeds gives up two silent members: $isReady, when joined by $what", (each) => {
  const { world, node } = founderWithoutMembers({});
  world.run(15_000);

  for (const [index, host] of each.machines.entries())
    world.startNode(`n${4 + index}`, { address: `${host}:${7401 + index}`, seeds: [node.address] });

  expect(world.runUntil(() => node.status?.isReady === true, 25_000)).toBe(each.isReady);
});

test("a node without seeds restores its entries when its silent members had stopped together with it", () => {
  const world = new World({ seed: 1, hashes, ...UNDISTURBED, snapshotEveryMs: 500 });
  world.bootCluster(3);
  loadKeys(world, world.startClient("c1"), KEYS, "all");
  for (const node of world.running) node.shutDown(10_000);
  world.await("the stops", () => world.running.length === 0, 10_000);
  world.partition(["n1"], ["n2", "n3"]);

  const node = world.startNode("n1", { isFounder: true, mayHaveCluster: true });

  expect(world.runUntil(() => node.status?.isReady === true, 15_000)).toBe(true);
  const client = world.startClient("c2", [node.address]);
  expect(readLoadedKeys(world, client, { count: KEYS, read: "quorum" })).toEqual([]);
});

test('a node without seeds gives up its silent members when recover is "always"', () => {
  const { world, node } = founderWithoutMembers({ recover: "always" });

  expect(world.runUntil(() => node.status?.isReady === true, 25_000)).toBe(true);
});
