// The tags of a write that builds on an existing collection, counter or bucket, through the whole SDK.

import { expect, test } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { startScene } from "./client-scene.ts";

const names = (length: number) => Array.from({ length }, (_, index) => `name-${index}`);
const LARGE = names(5_000);

const WRITES: Readonly<Record<string, (cache: Cache) => Promise<unknown>>> = {
  "hash.set": (cache) => cache.hash("k").set("field", 1),
  "sortedSet.increment": (cache) => cache.sortedSet("k").increment("ada"),
  "setOf.add of a known member": (cache) => cache.setOf("k").add("ada"),
  "setOf.add to a large set": (cache) => cache.setOf("k").add(LARGE),
  "a list of edits": (cache) => Promise.all(names(9).map((name) => cache.hash("k").increment(name))),
  increment: (cache) => cache.increment("k"),
  "an async increment": (cache) => cache.increment("k", 1, { write: "async" }),
  "a transaction's increment": (cache) => cache.transaction((tx) => tx.increment("k")),
  rateLimit: (cache) => cache.rateLimit("k", { limit: 9, per: "1h" }),
};

test.each(Object.entries(WRITES))("%s adds its tags if the key exists", async (_name, write) => {
  const { own, other } = await startScene();
  await own((cache) => write(cache.view("v:", { tags: ["old"] })));
  await other((cache) => cache.invalidateTags("new"));

  await own((cache) => write(cache.view("v:", { tags: ["new"] })));

  expect((await other((cache) => cache.getEntry("v:k")))?.tags).toEqual(["new", "old"]);
  await other((cache) => cache.invalidateTags("new"));
  expect(await own((cache) => cache.has("v:k"))).toBe(false);
});

test("a write that adds a tag to a collection keeps its members, expiry and pinning", async () => {
  const { own } = await startScene();

  await own(async (cache) => {
    await cache.setOf("k", { ttl: "1h", pinned: true }).add(LARGE);
    const { expiresAt } = (await cache.getEntry("k"))!;
    const tagged = cache.setOf("k", { ttl: "1m", tags: ["t"] });

    expect([await tagged.add(LARGE[0]!), await tagged.add("ada")]).toEqual([0, 1]);

    expect(await cache.getEntry("k")).toMatchObject({ expiresAt, pinned: true, tags: ["t"] });
    expect(await tagged.size()).toBe(LARGE.length + 1);
  });
});

test.each(["hash.set", "increment", "rateLimit"])(
  "%s is refused if it would add a 256th tag",
  async (name) => {
    const { own } = await startScene();

    await own(async (cache) => {
      await WRITES[name]!(cache.view("v:", { tags: names(255) }));
      const before = await cache.getEntry("v:k");

      const error = await WRITES[name]!(cache.view("v:", { tags: ["more"] })).catch((error) => error);

      expect(error).toMatchObject({ code: "ERR_TOO_LARGE", applied: "no" });
      expect(await cache.getEntry("v:k")).toEqual(before);
    });
  },
);
