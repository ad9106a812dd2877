// An operator removes the dead nodes of a lost zone, one after the other.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { loadKeys, readLoadedKeys } from "./callers/load.ts";
import { WIRE_CODEC } from "./world/subjects.ts";
import { World } from "./world/world.ts";

const KEYS = 200;
const SETTLE_MS = 60_000;

test.each([1, 2, 3])(
  "an eviction loses no key when it follows that of its zone's other node at once, seed %i",
  async (seed) => {
    const world = new World({
      seed,
      hashes: await loadHashes(),
      codec: WIRE_CODEC,
      isFull: false,
      network: { delayMs: 20 },
    });
    const nodes = ["a", "b", "c", "a", "b", "c"].map((zone, index) =>
      world.startNode(`n${index + 1}`, { zone }),
    );
    world.awaitSettled("the cluster to form", SETTLE_MS);
    const client = world.startClient("c1");
    loadKeys(world, client, KEYS);
    const [first] = nodes;
    for (const id of ["n2", "n5"]) world.crash(id);
    world.run(10_000);

    for (const member of ["n2", "n5"]) {
      const { ringId } = first!;
      first!.ask({ kind: "command", id: 1, command: "evict", member }, () => {});
      for (let waitedMs = 0; first!.ringId === ringId && waitedMs < SETTLE_MS; waitedMs++) world.run(1);
    }
    world.awaitSettled("the removals to end", SETTLE_MS);

    expect(readLoadedKeys(world, client, { count: KEYS, read: "quorum" })).toHaveLength(0);
  },
);
