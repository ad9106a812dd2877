// Just after a cluster has formed, its first replicas still hand over to each other. Later they do not.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import type { Settled } from "./world/client-adapter.ts";
import { World } from "./world/world.ts";

const TIMEOUT_MS = 1_000;
const KEYS = 12;

const FAULTS = {
  "is paused": (world: World, id: string) => world.pause(id, 5_000),
  "has a wrong clock": (world: World, id: string) => {
    world.jumpClock(id, 3_600_000, 60_000);
    world.run(2_000);
  },
};

test.each([
  ["n1", "is paused", 2, 100],
  ["n2", "is paused", 2, 100],
  ["n1", "is paused", 3, 100],
  ["n2", "is paused", 3, 2_000],
  ["n2", "has a wrong clock", 3, 2_000],
] as const)(
  "An async increment counts once in time when %s %s, with %i replicas, %i ms after a ring change",
  async (id, fault, replicas, afterMs) => {
    const world = new World({ seed: 1, hashes: await loadHashes(), node: { replicas } });
    world.bootCluster(3);
    const client = world.startClient("c1");
    world.run(afterMs);
    const results: Settled[] = [];

    FAULTS[fault](world, id);
    for (let index = 0; index < KEYS; index++) {
      const increment = { f: "increment", key: `k${index}`, by: 1, write: "async" } as const;
      client.call(increment, TIMEOUT_MS, (result) => results.push(result));
    }
    world.run(TIMEOUT_MS);

    expect(results.filter(({ ok }) => !ok)).toEqual([]);
    expect(results).toMatchObject(Array(KEYS).fill({ ok: true, outcome: 1 }));
  },
);
