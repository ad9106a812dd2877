// Partitions, one-sided isolations and the Redis port of `ringhold/testing`, with real nodes and ioredis.
// No other cluster may run beside these: the Redis port's timeout is fixed, and five starved nodes exceed it.

import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis6";
import { expect, onTestFinished, test, vi } from "vitest";
import { startCluster } from "../../../src/testing/index.ts";

/** Simulations may load the machine. */
const CLIENT = { timeout: 5_000 };

function redisAt(url: string | undefined, password = ""): Redis {
  // Without a URL, ioredis would connect to its default port.
  expect(url).toMatch(/^redis:\/\/127\.0\.0\.1:\d+$/);
  const redis = new Redis(url!, { password, retryStrategy: () => 100, maxRetriesPerRequest: null });
  onTestFinished(() => redis.disconnect());
  return redis.on("error", () => {});
}

test("partition leaves writes to the majority, outlasts a restart, and ends with heal", async () => {
  await using cluster = await startCluster({ nodes: 5, redis: true, node: { replicas: 5 } });
  const [minority, majority] = [redisAt(cluster.redisUrls[0]), redisAt(cluster.redisUrls[4])];

  await cluster.partition(["node-1", "node-2"], ["node-3", "node-4", "node-5"]);

  for (const name of ["node-1", "node-2", "node-5"]) await cluster.untilDead(name);
  expect(await majority.set("user:1", "Ada")).toBe("OK");
  await expect(minority.set("user:2", "Bob")).rejects.toMatchObject({ name: "ReplyError" });
  expect(await (await cluster.connect(CLIENT)).get("user:1")).toBe("Ada");
  await cluster.restart("node-2");
  expect((await cluster.status("node-2")).isReady).toBe(false);
  await cluster.heal();
  await cluster.untilSafe();
  expect(await minority.get("user:1")).toBe("Ada");
});

test("add, untilSafe and remove act on the largest group during a partition", async () => {
  await using cluster = await startCluster({ redis: true, node: { deadGrace: "2s" } });
  await redisAt(cluster.redisUrls[0]).set("user:1", "Ada");
  await cluster.partition(["node-1"], ["node-2", "node-3"]);

  await cluster.add();
  await cluster.untilSafe();
  const [, ...staying] = cluster.redisUrls;
  await cluster.remove("node-1");

  expect(cluster.redisUrls).toEqual(staying);
  expect(await redisAt(cluster.redisUrls[2]).get("user:1")).toBe("Ada");
});

test("isolate from clients silences both ports, while the node restarts and replicates", async () => {
  await using cluster = await startCluster({ redis: true });
  await cluster.isolate("node-1", { from: "clients" });
  await cluster.restart("node-1");
  await cluster.untilSafe();
  const { address } = await cluster.status("node-1");

  const held = [redisAt(cluster.redisUrls[0]).get("user:1"), fetch(`http://${address}/readyz`)];
  await (await cluster.connect(CLIENT)).set("user:1", "Ada", { write: "all" });

  expect((await cluster.status("node-1")).store.entries).toBe(1);
  expect(await Promise.race([...held, sleep(300, "silent")])).toBe("silent");
  await cluster.heal();
  expect(await Promise.all(held)).toMatchObject(["Ada", { status: 200 }]);
});

test("isolate from nodes lets clients reach a node that refuses their writes", async () => {
  await using cluster = await startCluster({ redis: true });

  await cluster.isolate("node-3", { from: "nodes" });

  await cluster.untilDead("node-3");
  await expect(redisAt(cluster.redisUrls[2]).set("a", "1")).rejects.toMatchObject({ name: "ReplyError" });
  expect(await (await cluster.connect(CLIENT)).increment("views")).toBe(1);
});

test("delay, kill and restart act on the Redis port", async () => {
  await using cluster = await startCluster({ nodes: 1, redis: true });
  const redis = redisAt(cluster.redisUrls[0]);
  const onError = vi.fn();
  redis.on("error", onError);
  await cluster.delay("node-1", "200ms");

  await cluster.kill("node-1");
  await vi.waitFor(() => expect(onError.mock.lastCall).toMatchObject([{ code: "ECONNREFUSED" }]));
  await cluster.restart("node-1");

  await redis.ping();
  const startMs = performance.now();
  await redis.ping();
  expect(performance.now() - startMs).toBeGreaterThanOrEqual(199);
});

test("redisUrls work without relays, with the secret as the password", async () => {
  const secret = "s".repeat(16);
  await using cluster = await startCluster({ nodes: 1, redis: true, relays: false, node: { secret } });

  expect(await redisAt(cluster.redisUrls[0], secret).set("a", "1")).toBe("OK");
});
