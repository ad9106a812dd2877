// All nodes end during a ring change. The members that lost slots still have their old values.

import { expect, test } from "vitest";
import { loadHashes } from "../../src/io/hashes.ts";
import { callAll } from "./callers/load.ts";
import { World } from "./world/world.ts";

const KEYS = Array.from({ length: 100 }, (_, index) => `key${index}`);
const PLAIN = { write: "quorum", ttlMs: 0, condition: "none" } as const;

test.each(["crash", "stop"] as const)(
  "get returns no old value when all nodes %s as the last step of a join begins",
  async (ending) => {
    const options = { seed: 1, isFull: false, hasDefaultReaders: false, snapshotEveryMs: 20_000 };
    const world = new World({ ...options, hashes: await loadHashes() });
    world.bootCluster(3);
    const client = world.startClient("c1");
    const setAll = (value: string) =>
      callAll(
        world,
        client,
        KEYS.map((key) => ({ f: "set", key, value, ...PLAIN })),
      );
    setAll("old");
    world.await("snapshots", () => world.running.every(({ disk }) => disk.length > 0), 60_000);
    for (const id of ["n4", "n5", "n6"]) world.startNode(id);
    const isLast = ({ ringId }: (typeof world.running)[number]) =>
      world.rings.get(ringId)?.members.length === 6 && !world.rings.get(ringId)?.ends;
    for (let ms = 0; ms < 30_000 && !world.running.every(isLast); ms++) world.run(1);
    expect(setAll("new").filter(({ type }) => type !== "ok")).toEqual([]);

    const [ids, seeds] = [world.running.map(({ id }) => id), world.running.map(({ address }) => address)];
    // The joiners are killed either way, as if they had not finished their copies in time.
    for (const id of ids) ending === "stop" && id <= "n3" ? world.node(id).stop() : world.crash(id);
    world.run(1_000);
    for (const id of ids) world.startNode(id, { isFounder: false, seeds });
    world.awaitSettled("the nodes to be back", 90_000);
    const reads = callAll(
      world,
      world.startClient("c2", seeds),
      KEYS.map((key) => ({ f: "get", key, read: "quorum" })),
    );

    expect(reads.filter(({ type, value }) => type !== "ok" || value === "old")).toHaveLength(0);
    if (ending === "stop") expect(reads.filter(({ value }) => value === "new").length).toBeGreaterThan(50);
  },
);
