import { expect, test } from "vitest";
import { recordKeyOf } from "../../src/core/store/write-intents.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { loadKeys } from "./callers/load.ts";
import type { Settled } from "./world/client-adapter.ts";
import { World } from "./world/world.ts";

const TIMEOUT_MS = 1_000;

// The nodes are the commit's coordinator and the first replicas of its keys.
test.each(["n1", "n2", "n3"])(
  "A commit learns its outcome in time when %s has just been paused",
  async (id) => {
    const world = new World({ seed: 1, hashes: await loadHashes() });
    world.bootCluster(3);
    const client = world.startClient("c1");
    loadKeys(world, client, 10);
    const items = [..."abcdefgh"].map((key) => ({ key, ifVersion: 0, value: "1" }));
    const results: Settled[] = [];

    world.pause(id, 5_000);
    client.call({ f: "commit", key: recordKeyOf("1"), isWriting: true, items }, TIMEOUT_MS, (result) =>
      results.push(result),
    );
    world.run(TIMEOUT_MS);

    expect(results).toMatchObject([{ ok: true }]);
  },
);
