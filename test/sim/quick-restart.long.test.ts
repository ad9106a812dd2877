import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { loadKeys, readLoadedKeys } from "./callers/load.ts";
import { World } from "./world/world.ts";

const KEYS = 30;

test.each(["a crash", "a graceful stop"])(
  "get finds the latest writes when a node without seeds starts from its snapshot right after %s",
  async (how) => {
    const options = { seed: 1, isFull: false, hasDefaultReaders: false, snapshotEveryMs: 50 };
    const world = new World({ ...options, hashes: await loadHashes() });
    world.bootCluster(3);
    world.run(5_000);
    const client = world.startClient("c1");
    loadKeys(world, client, KEYS, "all");
    world.run(100);

    if (how === "a crash") world.crash("n1");
    else world.node("n1").shutDown(20_000);
    world.await("the node to end", () => !world.node("n1").isRunning, 21_000);
    // A node without seeds founds a second cluster by design, and merges when it meets its members.
    world.drillHosts.add("n1");
    world.startNode("n1", { isFounder: true });
    world.run(5_000);
    world.awaitSettled("the node to return", 60_000);

    expect(readLoadedKeys(world, client, { count: KEYS, read: "quorum" })).toEqual([]);
  },
);
