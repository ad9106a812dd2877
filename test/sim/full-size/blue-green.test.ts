// Copy speed and volume in a deploy, on virtual time.

import { beforeAll, expect, test } from "vitest";
import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { callAll } from "../callers/load.ts";
import type { Operation } from "../world/client-adapter.ts";
import { World } from "../world/world.ts";

const BLUE = ["n1", "n2", "n3"];
const GREEN = ["n4", "n5", "n6"];
const STOP_MS_MAX = 20_000;

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

/** Three full nodes, and a client that keeps writing new keys. */
function fullCluster(): World {
  const world = new World({
    seed: 1,
    hashes,
    storeBytesMax: 2 ** 21,
    network: { delayMs: 5 },
    codecEvery: 64,
  });
  world.bootCluster(3);
  const client = world.startClient("c1");
  let keys = 0;
  const set = { f: "set", value: "x".repeat(500), write: "quorum", ttlMs: 0, condition: "none" } as const;
  const next = (): Operation => ({ ...set, key: `filler${keys++}` });
  while (world.node("n1").status?.store.evictionsTotal === 0)
    callAll(world, client, Array.from({ length: 100 }, next));
  const write = (): void => {
    client.call(next(), 1_000, () => {});
    world.queue.after(20, write);
  };
  write();
  return world;
}

test("old nodes with full stores hand over in a fraction of stopTimeout under load, and send entries about once", () => {
  const world = fullCluster();
  const entries = world.statuses[0]!.store.entries;
  for (const id of GREEN) world.startNode(id);
  world.run(1_000);
  const startMs = world.nowMs;

  for (const id of BLUE) world.node(id).shutDown(STOP_MS_MAX);
  world.await("the old nodes to exit", () => world.running.length === GREEN.length, 2 * STOP_MS_MAX);

  expect(world.nowMs - startMs).toBeLessThan(STOP_MS_MAX / 4);
  for (const { store, copied } of world.statuses) {
    expect(store.entries).toBeGreaterThan(0.95 * entries);
    expect(copied.entriesTotal).toBeLessThan(1.25 * entries);
  }
});
