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
