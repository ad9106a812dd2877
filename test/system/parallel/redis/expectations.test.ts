// What programs expect of a single Redis server, and a cluster must take care to give them.

import { once } from "node:events";
import { Redis } from "ioredis6";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { startCluster, type TestCluster } from "../../../../src/testing/index.ts";

const PATIENCE = { timeout: 60_000, interval: 200 };

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ redis: true, node: { memory: "8mb" } });
});
afterAll(() => cluster.stop());

async function dial(node: number): Promise<Redis> {
  const redis = new Redis(cluster.redisUrls[node]!, { retryStrategy: () => null });
  onTestFinished(() => redis.disconnect());
  await once(redis, "ready");
  return redis;
}

test.each([
  ["200 small commands", 200, ""],
  ["half a megabyte of commands", 100, "x".repeat(5_000)],
])("a node runs %s of a client that exits without waiting", async (name, count, text) => {
  const [leaving, reader] = [await dial(0), await dial(1)];
  const keys = Array.from({ length: count }, (_, index) => `${name}:${index}`);

  leaving
    .pipeline(keys.map((key) => ["append", key, `${text}!`]))
    .exec()
    .catch(() => {});
  await new Promise((resolve) => leaving.stream.write("", resolve));
  leaving.stream.destroy();

  await vi.waitFor(async () => expect(await reader.exists(keys)).toBe(count), PATIENCE);
});

test("PUBLISH counts the subscriptions on all nodes, also in a script", async () => {
  const [publisher, subscriber, matcher] = [await dial(0), await dial(1), await dial(2)];
  await subscriber.subscribe("room:1");
  await matcher.psubscribe("room:*");

  expect(
    await Promise.all(["room:1", "room:2", "hall"].map((name) => publisher.publish(name, "hi"))),
  ).toEqual([2, 1, 0]);
  expect(await publisher.eval("return redis.call('publish', 'room:1', 'hi')", 0)).toBe(2);
});

test("SUBSCRIBE refuses the channel of an event that is never sent", async () => {
  const subscriber = await dial(0);

  await expect(subscriber.subscribe("__keyevent@0__:incrby")).rejects.toThrow(/'incrby' is never sent/);
  expect(await subscriber.subscribe("__keyevent@0__:expired")).toBe(1);
});

test("a full cache keeps locks and tag indexes while it evicts cached values", async () => {
  const redis = await dial(0);
  const kept: Record<string, () => Promise<unknown>> = {
    "SET NX": () => redis.set("SET NX", "token", "PX", 600_000, "NX"),
    "SET NX GET": () => redis.set("SET NX GET", "token", "NX", "GET"),
    SETNX: () => redis.multi().setnx("SETNX", "token").expire("SETNX", 600).exec(),
    script: () => redis.eval("redis.call('set', KEYS[1], 'token', 'PX', 600000)", 1, "script"),
    SADD: () => redis.pipeline().sadd("SADD", "page").expire("SADD", 600).exec(),
    ZADD: () => redis.multi().zadd("ZADD", 1, "page").set("page", "v").exec(),
    INCR: () => redis.incr("INCR"),
    RENAME: () => redis.pipeline().sadd("draft", "page").rename("draft", "RENAME").exec(),
  };
  for (const write of Object.values(kept)) await write();
  await redis.set("cached", "v", "EX", 600);

  for (let index = 0; index < 400; index++) await redis.set(`fill:${index}`, "x".repeat(60_000));

  const names = [...Object.keys(kept), "cached"];
  const counts = await Promise.all(names.map((name) => redis.exists(name)));
  expect(names.filter((_name, index) => counts[index] === 0)).toEqual(["cached"]);
});

test("an SDK subscriber gets every message that was published during a partition, or a gap", async () => {
  const cache = await cluster.connect();
  const publishers = [await dial(0), await dial(1), await dial(2)];
  const heard = new Set<string>();
  await using subscription = cache.subscribe<string>("news", { onGap: () => heard.add("gap") });
  void (async () => {
    for await (const message of subscription) heard.add(message);
  })();
  await subscription.ready;

  await cluster.partition(cluster.names.slice(0, 1), cluster.names.slice(1));
  await cluster.untilDead(cluster.names[0]!);
  await Promise.all(publishers.map((redis, index) => redis.publish("news", `from ${index}`)));
  await cluster.heal();

  await vi.waitFor(() => expect(heard.has("gap") || heard.size === publishers.length).toBe(true), PATIENCE);
});
