// The tags of a write that builds on an existing collection, counter or bucket, through the whole SDK.

import { expect, test } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { startScene } from "./client-scene.ts";

const names = (length: number) => Array.from({ length }, (_, index) => `name-${index}`);
const LARGE = names(5_000);

type Write = (cache: Cache, options?: { tags: string[] }) => Promise<unknown>;

const EDITS: Readonly<Record<string, Write>> = {
  "hash.set": (cache, options) => cache.hash("k", options).set("field", 1),
  "sortedSet.increment": (cache, options) => cache.sortedSet("k", options).increment("ada"),
  "setOf.add of a known member": (cache, options) => cache.setOf("k", options).add("ada"),
  "setOf.add to a large set": (cache, options) => cache.setOf("k", options).add(LARGE),
  "a list of edits": (cache, options) =>
    Promise.all(names(9).map((name) => cache.hash("k", options).increment(name))),
};

const WRITES: Readonly<Record<string, Write>> = {
  ...EDITS,
  increment: (cache) => cache.increment("k"),
  "an async increment": (cache) => cache.increment("k", 1, { write: "async" }),
  "a transaction's increment": (cache) => cache.transaction((tx) => tx.increment("k")),
  rateLimit: (cache) => cache.rateLimit("k", { limit: 9, per: "1h" }),
};

test.each(Object.entries(EDITS))("%s adds only its handle's tags if the key exists", async (_name, write) => {
  const { own, other } = await startScene();
  await own((cache) => write(cache.view("v:", { tags: ["old"] })));
  await other((cache) => cache.invalidateTags("new"));

  await own((cache) => write(cache.view("v:", { tags: ["default"] }), { tags: ["new"] }));

  expect((await other((cache) => cache.getEntry("v:k")))?.tags).toEqual(["new", "old"]);
  await other((cache) => cache.invalidateTags("new"));
  expect(await own((cache) => cache.has("v:k"))).toBe(false);
});

test.each(Object.entries(WRITES))(
  "%s succeeds and keeps the key's tags if its view has others",
  async (_name, write) => {
    const { own } = await startScene();

    await own(async (cache) => {
      await write(cache.view("v:", { tags: names(255) }));

      await write(cache.view("v:", { tags: ["user"] }));

      await cache.invalidateTags("user");
      expect((await cache.getEntry("v:k"))?.tags).toEqual(names(255));
    });
  },
);

test("invalidateTags removes a namespace's collection by a tag that a later handle has added", async () => {
  const { own } = await startScene();

  await own(async (cache) => {
    const tenant = cache.namespace("acme");
    await tenant.hash("k").set("field", 1);
    await tenant.hash("k", { tags: ["new"] }).set("field", 2);

    await tenant.invalidateTags("new");

    expect(await tenant.has("k")).toBe(false);
  });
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

test("hash.set is refused if its handle would add a 256th tag", async () => {
  const { own } = await startScene();

  await own(async (cache) => {
    await cache.hash("k", { tags: names(255) }).set("field", 1);
    const before = await cache.getEntry("k");

    const write = cache.hash("k", { tags: ["more"] }).set("field", 2);

    expect(await write.catch((error) => error)).toMatchObject({ code: "ERR_TOO_LARGE", applied: "no" });
    expect(await cache.getEntry("k")).toEqual(before);
  });
});
