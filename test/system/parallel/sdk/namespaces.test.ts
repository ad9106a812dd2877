// Namespaces through every kind of call, on real nodes in this process.

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { KeyvRinghold } from "../../../../src/adapters/keyv.ts";
import { type Cache, connect, type EmbeddedNode, loaded } from "../../../../src/index.ts";
import { byKey } from "../../../support/by-key.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { startThree, stopNodes } from "../../../support/redis-nodes.ts";
import { ringhold } from "../../../support/run-command.ts";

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
  ["whose name has a slash", (root) => root.namespace("1/k")],
  ["inside another", (root) => root.namespace("2").namespace("1")],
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

describe.each<[string, (tenant: Cache) => Cache, (parent: Cache) => Cache, string]>([
  ["a namespace", (tenant) => tenant, (parent) => parent.namespace("eu"), "%ns/eu:k"],
  [
    "a namespace, two levels up,",
    (tenant) => tenant,
    (parent) => parent.namespace("eu").namespace("a:b"),
    "%ns/eu/a%3Ab:k",
  ],
  [
    "a namespace, through a view,",
    (tenant) => tenant,
    (parent) => parent.view("v:").namespace("eu"),
    "v:%ns/eu:k",
  ],
  ["a view in a namespace", (tenant) => tenant.view("v"), (parent) => parent.namespace("eu"), "%ns/eu:k"],
  [
    "a view in a namespace, through a view,",
    (tenant) => tenant.view("v"),
    (parent) => parent.view("w").namespace("eu"),
    "w%ns/eu:k",
  ],
])("%s contains a nested namespace", (_, parentOf, nestedOf, name) => {
  function family(root = client, tenant = `family${serial++}`) {
    const parent = parentOf(root.namespace(tenant));
    return { tenant, parent, nested: nestedOf(parent) };
  }

  test("keys, size, watch and get find its keys under one name", async () => {
    const { parent, nested } = family();
    const events = parent.watch({ prefix: "" });
    await parent.set("k", "own");
    await nested.set("k", "nested");

    const seen: string[] = [];
    for await (const { key } of events) if (seen.push(key) === 2) break;
    expect([await keysOf(parent), seen.sort()]).toEqual([[name, "k"].sort(), [name, "k"].sort()]);
    expect([await parent.size(), await parent.getMany(["k", name])]).toEqual([2, ["own", "nested"]]);
  });

  test("clear removes its earlier entries, also from a near cache, and spares its locks", async () => {
    const near = await connect(nodes[1]!.url, { ...TIMEOUT, near: { staleFor: "1m" } });
    onTestFinished(() => near.close());
    const { parent, nested } = family(near);
    await nested.set("read", 1).then(() => nested.get("read"));
    await using _lock = await nested.lock("job");

    await Promise.all([nested.set("before", 1), parent.clear(), nested.set("after", 1)]);

    expect(await nested.getMany(["read", "before", "after"])).toEqual([undefined, undefined, 1]);
    await expect(nested.lock("job", { wait: 0 })).rejects.toMatchObject({ code: "ERR_LOCKED" });
  });
});

test("ringhold snapshot export with a namespace's prefix has its nested namespaces, and no other", async () => {
  const tenant = client.namespace("exported");
  for (const cache of [tenant, tenant.namespace("eu"), client.namespace("exported2")])
    await cache.set("k", 1);

  const flags = ["--prefix", "%ns/exported:", "--server", nodes[0]!.url];
  const { stdout } = await ringhold(["snapshot", "export", "-", ...flags]);

  expect(stdout.match(/%ns[^"]*k/g)?.sort()).toEqual(["%ns/exported/eu:k", "%ns/exported:k"]);
});

test("clear of a view spares a namespace beside it whose name begins with the view's prefix", async () => {
  const tenant = client.namespace("beside");
  await tenant.namespace("vip").set("k", 1);

  await tenant.view("v").clear();

  expect([await keysOf(tenant.view("v")), await tenant.namespace("vip").get("k")]).toEqual([[], 1]);
});

test.each([0, 1, 2, 3, 4])(
  "clear at level %i removes exactly the deeper namespaces when their paths are digests",
  async (level) => {
    const levels = [client.namespace(`digests${level}`)];
    for (const name of ["a", "b", "c", "d"]) levels.push(levels.at(-1)!.view("v").namespace(name.repeat(60)));
    for (const cache of levels) await Promise.all([cache.set("k", 1), cache.increment("n")]);

    await levels[level]!.clear();

    expect(await Promise.all(levels.map((cache) => cache.getMany(["k", "n"])))).toEqual(
      levels.map((_, index) => (index < level ? [1, 1] : [undefined, undefined])),
    );
  },
);

test("invalidateTags reaches the nested namespaces that have inherited the tag, and no other", async () => {
  const products = client.view("inherited:", { tags: ["inherited"] });
  const tenant = products.namespace("acme", { tags: ["acme"] });
  const [user, other] = [tenant.namespace("ada"), products.namespace("globex")];
  const fill = () => Promise.all([tenant.set("k", 1), user.increment("k"), other.getOrSet("k", () => 1)]);
  const found = () => Promise.all([tenant, user, other].map((cache) => cache.has("k")));

  await fill();
  await tenant.invalidateTags("acme");
  expect(await found()).toEqual([false, false, true]);
  await fill();
  await user.invalidateTags("inherited");
  expect(await found()).toEqual([true, false, true]);
  await fill();
  await products.invalidateTags("inherited");
  expect(await found()).toEqual([false, false, false]);
});

test.each<[string, (cache: Cache, tags: string[]) => Promise<unknown>]>([
  ["set", (cache, tags) => cache.set("k", 1, { tags })],
  ["keepTtl", (cache, tags) => cache.set("k", 0).then(() => cache.set("k", 1, { tags, keepTtl: true }))],
  ["setMany", (cache, tags) => cache.setMany({ k: 1 }, { tags })],
  ["getOrSet", (cache, tags) => cache.getOrSet("k", () => 1, { tags })],
  [
    "loaded",
    (cache, tags) =>
      cache.getOrSetMany(
        ["k"],
        byKey(() => [loaded(1, { tags })]),
      ),
  ],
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
  await tenant().getOrSetMany(
    ["v:a", "v:b"],
    byKey((keys) => keys),
  );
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
