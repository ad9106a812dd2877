// Namespaces through every kind of call, on real nodes in this process.

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { KeyvRinghold } from "../../../../src/adapters/keyv.ts";
import { type Cache, connect, type EmbeddedNode, loaded } from "../../../../src/index.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { startThree, stopNodes } from "../../../support/redis-nodes.ts";

const TIMEOUT = { timeout: 10_000 };
let nodes: readonly EmbeddedNode[];
let client: Cache;
let serial = 0;

beforeAll(async () => {
  nodes = await startThree();
  client = await connect(nodes[0]!.url, TIMEOUT);
});

afterAll(async () => {
  await client?.close();
  await stopNodes();
});

async function keysOf(cache: Cache): Promise<readonly string[]> {
  const keys: string[] = [];
  for await (const key of cache.keys()) keys.push(key);
  return keys.sort();
}

describe.each<[string, (root: Cache) => Cache]>([
  ["whose name is longer", (root) => root.namespace("12")],
  ["whose name has the separator", (root) => root.namespace("1:")],
  ["inside it", (root) => root.namespace("1").namespace("k")],
  ["inside its view", (root) => root.namespace("1").view("k").namespace("k")],
])("a namespace and another %s", (_, otherOf) => {
  function pair(): readonly [Cache, Cache] {
    const root = client.view(`${serial++}/`);
    return [root.namespace("1"), otherOf(root)];
  }

  test("list, count, watch and clear only their own keys", async () => {
    const [one, other] = pair();
    const events = one.watch({ prefix: "" });
    await other.setMany({ k: "other", l: "other" });
    await one.transaction((tx) => tx.set("k", "one"));

    for await (const event of events) {
      expect(event).toEqual({ type: "set", key: "k" });
      break;
    }
    expect([await keysOf(one), await one.size(), await one.get("k")]).toEqual([["k"], 1, "one"]);
    await one.clear();
    expect([await keysOf(one), await other.getMany(["k", "l"])]).toEqual([[], ["other", "other"]]);
  });

  test("hold a lock of one name together, and hear only their own channels", async () => {
    const [one, other] = pair();
    const messages = one.subscribe("news");

    await using _first = await one.lock("job");
    await using _second = await other.lock("job");
    await other.publish("news", "other");
    await one.publish("news", "one");

    for await (const message of messages) {
      expect(message).toBe("one");
      break;
    }
  });
});

test.each<[string, (cache: Cache, tags: string[]) => Promise<unknown>]>([
  ["set", (cache, tags) => cache.set("k", 1, { tags })],
  ["keepTtl", (cache, tags) => cache.set("k", 0).then(() => cache.set("k", 1, { tags, keepTtl: true }))],
  ["setMany", (cache, tags) => cache.setMany({ k: 1 }, { tags })],
  ["getOrSet", (cache, tags) => cache.getOrSet("k", () => 1, { tags })],
  ["loaded", (cache, tags) => cache.getOrSetMany(["k"], () => [loaded(1, { tags })])],
  ["a collection", (cache, tags) => cache.hash("k", { tags }).set("a", 1)],
  ["a transaction", (cache, tags) => cache.transaction((tx) => tx.set("k", 1, { tags }))],
])("invalidateTags removes what %s has tagged only in its own namespace", async (name, store) => {
  const [one, other] = [client.namespace(name), client.namespace(`${name}2`)];
  for (const cache of [one, other, client]) await store(cache.view(`${name}:`), ["products"]);
  const found = () => Promise.all([one, other, client].map((cache) => cache.has(`${name}:k`)));

  expect((await one.getEntry(`${name}:k`))?.tags).toEqual(["products"]);
  await one.view("any").invalidateTags("products");
  expect(await found()).toEqual([false, true, true]);
  await client.invalidateTags("products");
  expect(await found()).toEqual([false, true, false]);
});

test("a namespace makes the default tags that it inherits its own, also for counters and rate limits", async () => {
  const parent = client.view("defaults:", { tags: ["all"], ttl: "1h" });
  const [one, other] = [parent.namespace("1"), parent.namespace("2", { tags: ["more"] })];
  const use = async (cache: Cache) => [
    await cache.increment("n"),
    (await cache.rateLimit("r", { limit: 1, per: "1h" })).allowed,
  ];
  for (const cache of [one, other]) await use(cache);

  await one.invalidateTags("all");

  expect([await use(one), await use(other)]).toEqual([
    [1, true],
    [2, false],
  ]);
  expect(await other.getEntry("n")).toMatchObject({ tags: ["all", "more"], expiresAt: expect.any(Number) });
});

test("a namespace with a long name takes tags of the full size", async () => {
  const tenant = client.namespace("é".repeat(2_000));
  const tags = ["a", "b"].map((last) => "t".repeat(254) + last);
  for (const tag of tags) await tenant.set(tag, 1, { tags: [tag] });

  await tenant.invalidateTags(tags[0]!);

  expect(await tenant.getMany(tags)).toEqual([undefined, 1]);
});

test("stats counts each namespace's own calls through all its instances, and the client's counts all", async () => {
  const root = await connect(nodes[1]!.url, { ...TIMEOUT, near: { staleFor: "1m" } });
  onTestFinished(() => root.close());
  const tenant = () => root.namespace("stats");
  await tenant().getOrSetMany(["v:a", "v:b"], (keys) => keys);
  await tenant().get("v:a");
  await tenant().view("v:").get("a");
  await tenant().namespace("inner").get("v:a");
  await tenant().close();

  expect(tenant().stats()).toMatchObject({ hits: 2, misses: 2, loads: 1, near: { hits: 1, entries: 1 } });
  expect(tenant().namespace("inner").stats()).toMatchObject({
    hits: 0,
    misses: 1,
    loads: 0,
    near: { hits: 0, entries: 0, bytes: 0 },
  });
  expect(root.stats()).toMatchObject({ hits: 2, misses: 3, loads: 1, near: tenant().stats().near });
});

test("a near cache drops the entries of a namespace whose tag another client invalidates", async () => {
  const root = await connect(nodes[1]!.url, { ...TIMEOUT, near: { staleFor: 100 } });
  onTestFinished(() => root.close());
  const [one, other] = [root.namespace("near"), root.namespace("near2")];
  for (const cache of [one, other]) await cache.set("k", 1, { tags: ["t"] }).then(() => cache.get("k"));

  await client.namespace("near").invalidateTags("t");

  await expect.poll(() => one.get("k"), TIMEOUT).toBeUndefined();
  expect(await other.get("k")).toBe(1);
});

test("the client and Redis clients reach a namespace's keys and tags by its prefix", async () => {
  const redis = await RawRedis.open(nodes[1]!.redisAddress!);
  onTestFinished(() => redis.close());
  await client.namespace("acme").set("k", "v", { tags: ["t"] });

  expect([await client.get("acme:k"), await redis.ask("GET %ns/acme:k")]).toEqual([undefined, "$1\r\nv\r\n"]);
  await client.invalidateTags("%ns/acme:t");
  expect(await client.namespace("acme").has("k")).toBe(false);
});

test("an adapter on a namespace takes long keys, and clears only that namespace", async () => {
  const [one, other] = ["keyv", "keyv2"].map((tenant) => new KeyvRinghold(client.namespace(tenant)));
  const key = "long".repeat(500);
  for (const store of [one!, other!]) await store.set(key, "value");

  await one!.clear();

  expect([await one!.get(key), await other!.get(key)]).toEqual([undefined, "value"]);
});
