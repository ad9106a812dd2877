import { expect, test } from "vitest";
import type { Cache } from "../../src/client/cache.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { postdate, RaceCluster } from "./races/cluster.ts";

const REMOVALS: Readonly<Record<string, (cache: Cache) => Promise<unknown>>> = {
  invalidateTags: (cache) => cache.invalidateTags("tag"),
  "clear of a view": (cache) => cache.view("view:").clear(),
  clear: (cache) => cache.clear(),
};
const KEYS = Array.from({ length: 12 }, (_, index) => `view:${index}`);

test("RENAME keeps a new tagged value after invalidateTags and clear() have both followed a future version", async () => {
  const setting = { write: "quorum", replicas: 3, ahead: "r1", seed: 1, clock: "future clear" } as const;
  const cluster = await RaceCluster.start(setting, { hashes: await loadHashes() });
  const [caller] = cluster.callers;
  const cache = caller.caches.r1;

  const values = await cluster.perform(caller, async () => {
    await cache.invalidateTags("tag");
    await cache.set("later", 1, { write: "all" });
    postdate(cluster.world, "later");
    await cache.clear();
    for (const key of KEYS) {
      await cache.set(`${key}:from`, 1, { tags: ["tag"] });
      await caller.connections.r1.ask(`rename ${key}:from ${key}`);
    }
    return cache.getMany(KEYS);
  });

  expect(values).toEqual(KEYS.map(() => 1));
});

test.each(Object.keys(REMOVALS))(
  "%s removes, and later writes work, when a key has the version of a clock ten minutes ahead",
  async (removal) => {
    const setting = { write: "quorum", replicas: 3, ahead: "r1", seed: 1 } as const;
    const cluster = await RaceCluster.start(setting, { hashes: await loadHashes() });
    const [caller] = cluster.callers;
    const cache = caller.caches.r1;
    await cluster.perform(caller, () => cache.set("view:early", 1, { tags: ["tag"], write: "all" }));
    postdate(cluster.world, "view:early");

    const values = await cluster.perform(caller, async () => {
      await REMOVALS[removal]!(cache);
      await Promise.all(KEYS.map((key) => cache.set(key, 1, { tags: ["tag"] })));
      await Promise.all(KEYS.flatMap((key) => [cache.increment(key), cache.increment(`${key}:new`)]));
      return cache.getMany(["view:early", ...KEYS]);
    });

    expect([...values.values()].filter((value) => value !== undefined)).toEqual(KEYS.map(() => 2));
  },
);
