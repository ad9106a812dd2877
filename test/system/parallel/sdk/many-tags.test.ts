// Entries with as many tags as the limit allows.

import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cache, loaded } from "../../../../src/index.ts";
import { startCluster, type TestCluster } from "../../../../src/testing/index.ts";
import { RawRedis } from "../../../support/raw-redis.ts";

const CLIENT = { timeout: 10_000 };

let cluster: TestCluster;
let cache: Cache;

beforeAll(async () => {
  cluster = await startCluster({ redis: true, relays: false });
  cache = await cluster.connect(CLIENT);
});
afterAll(() => cluster.stop());

const tagsOf = (name: string, count: number, size = 0): string[] =>
  Array.from({ length: count }, (_, index) => `${name}:${index}`.padStart(size, "-"));

test.each([
  [121, 0],
  [256, 0],
  [1_024, 255],
])(
  "invalidateTags removes every kind of entry by the last of %i tags, padded to %i bytes",
  async (count, size) => {
    const prefix = `kinds-${count}:`;
    const tags = tagsOf(prefix, count, size);
    const view = cache.view(prefix, { tags, ttl: "1h" });
    const near = (await cluster.connect({ ...CLIENT, near: { staleFor: 200 } })).view(prefix);
    const redis = await RawRedis.open(new URL(cluster.redisUrl).host);
    const large = "x".repeat(300_000);
    await view.setMany({ text: "a", large });
    await view.touch("large", "2h");
    await view.set("text", "b", { keepTtl: true });
    await redis.ask(`APPEND ${prefix}text c`);
    await redis.ask(`COPY ${prefix}text ${prefix}copy`);
    await cache.view(prefix).getOrSet("loaded", () => loaded({ id: 1 }, { tags }));
    for (const name of ["one", "two"]) {
      await view.increment("counter");
      await view.hash("hash").set(name, large);
      await view.rateLimit("bucket", { limit: 2, per: "1h" });
    }
    for (const command of ["MULTI", `HSET ${prefix}hash three 3`, `PEXPIRE ${prefix}large 9000000`])
      await redis.ask(command);
    expect(await redis.ask("EXEC").finally(() => redis.close())).toBe("*2\r\n:1\r\n:1\r\n");
    await view.transaction(async (transaction) => transaction.set("committed", 1));
    const keys = ["text", "copy", "large", "loaded", "counter", "committed", "hash", "bucket"];
    expect(await near.getMany(keys.slice(0, 6))).toEqual(["bc", "bc", large, { id: 1 }, 2, 1]);
    expect(await view.hash("hash").get("one")).toBe(large);
    for (const key of keys) expect((await view.getEntry(key))?.tags).toEqual(tags);

    await cache.invalidateTags([tags.at(-1)!]);

    expect(await view.getMany(keys)).toEqual(keys.map(() => undefined));
    await expect.poll(() => near.getMany(keys), CLIENT).toEqual(keys.map(() => undefined));
  },
);

test("getOrSet remembers an empty result with 1,024 tags until one of them is invalidated", async () => {
  const options = { tags: tagsOf("empty", 1_024), emptyFor: "1h" };
  await cache.getOrSet("empty", () => undefined, options);

  expect([await cache.getOrSet("empty", () => 1, options), await cache.has("empty")]).toEqual([
    undefined,
    false,
  ]);
  await cache.invalidateTags(["empty:1023"]);
  expect(await cache.getOrSet("empty", () => 2, options)).toBe(2);
});

test("set in a nested namespace stores 64 inherited tags, and the parent's invalidateTags reaches them", async () => {
  const parent = cache.namespace("parent", { tags: tagsOf("inherited", 64) });
  const nested = parent.namespace("child").namespace("grandchild");
  await nested.set("key", 1);

  await parent.invalidateTags(["inherited:63"]);

  expect(await nested.get("key")).toBeUndefined();
});

test("set rejects with ERR_INVALID_ARGUMENT for 1,025 tags", async () => {
  await expect(cache.set("over", 1, { tags: tagsOf("over", 1_025) })).rejects.toMatchObject({
    code: "ERR_INVALID_ARGUMENT",
    message: expect.stringContaining("at most 1024 tags"),
  });
});
