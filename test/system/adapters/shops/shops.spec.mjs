// The Redis caches of Vendure and Medusa, unmodified and with their own client options, while the node that
// they are connected to is killed.

import { createRequire } from "node:module";
import { startCluster } from "ringhold/testing";
import { expect, onTestFinished, test, vi } from "vitest";

const require = createRequire(import.meta.url);
const { Logger } = require("@vendure/core/dist/config/logger/vendure-logger");
const { RedisCacheStrategy } = require("@vendure/core/dist/plugin/redis-cache-plugin/redis-cache-strategy");
const { default: connectMedusa } = require("@medusajs/caching-redis/dist/loaders/connection");
const { RedisCachingProvider } = require("@medusajs/caching-redis/dist/services/redis-cache");

const WRITERS = 4;
const MODES = [
  { mode: "the default mode", redisUnordered: false, tags: [] },
  { mode: "--redis-unordered", redisUnordered: true, tags: ["soak"] },
];

const range = (length) => Array.from({ length }, (_, index) => index);

async function clusterOf(redisUnordered) {
  const cluster = await startCluster({ redis: true, relays: false, node: { redisUnordered } });
  onTestFinished(() => cluster.stop());
  return cluster;
}

/** Calls `write` for each index below `count`. Halfway, it kills the node that `redisUrl` leads to. */
async function writeThroughKill(cluster, count, write) {
  let next = 0;
  let killed;
  const writer = async () => {
    while (next < count) {
      if (next === count / 2) killed = cluster.kill("node-1");
      await write(next++);
    }
  };
  await Promise.all(range(WRITERS).map(writer));
  await killed;
}

/** Returns the indexes for which `get` finds a value. */
async function found(count, get) {
  const indexes = [];
  for (const index of range(count)) if (await get(index)) indexes.push(index);
  return indexes;
}

for (const { mode, redisUnordered, tags } of MODES) {
  test(`Vendure keeps its sessions through a kill, and invalidates them all, in ${mode}`, {
    tags,
  }, async () => {
    const count = 600;
    const cluster = await clusterOf(redisUnordered);
    const { hostname: host, port } = new URL(cluster.redisUrl);
    const cache = new RedisCacheStrategy({ redisOptions: { host, port: Number(port) } });
    // The strategy logs its errors, and does not throw them.
    const errors = vi.spyOn(Logger, "error").mockImplementation(() => {});
    onTestFinished(() => errors.mockRestore());
    await cache.init();
    onTestFinished(() => cache.client.disconnect());
    const keyOf = (index) => `vendure-session-cache:${String(index).padStart(64, "0")}`;
    const get = (index) => cache.get(keyOf(index));
    await cache.set("other", 1, { tags: ["other"] });

    await writeThroughKill(cluster, count, (index) =>
      cache.set(keyOf(index), { index }, { ttl: 86_400_000, tags: ["sessions"] }),
    );

    // Only the calls in flight may fail.
    const failed = errors.mock.calls.map(([text]) => text).filter((text) => text.startsWith("Could not"));
    expect(failed.length, failed.join("\n")).toBeLessThanOrEqual(WRITERS);
    expect((await found(count, get)).length).toBeGreaterThanOrEqual(count - failed.length);
    errors.mockClear();
    await cache.invalidateTags(["sessions"]);
    expect([await found(count, get), await cache.get("other")]).toEqual([[], 1]);
    expect(errors).not.toHaveBeenCalled();
  });

  test(`Medusa keeps its pages through a kill, and clears 150 products at once, in ${mode}`, {
    tags,
  }, async () => {
    const count = 160;
    const cluster = await clusterOf(redisUnordered);
    const logger = { info() {}, warn: vi.fn() };
    const services = {};
    const container = { register: (added) => Object.assign(services, added) };
    await connectMedusa({ container, logger, options: { redisUrl: cluster.redisUrl } });
    const redisClient = services.redisClient.resolve();
    const cache = new RedisCachingProvider({ redisClient, logger, prefix: "mc:", hasher: (tag) => tag });
    onTestFinished(() => cache.shutdown());
    // A page has a tag for every entity in it.
    const tagsOf = (index) => [
      `Product:${index}`,
      ...range(120).map((each) => `Price:${each + (index % 7)}`),
    ];
    const get = (index) => cache.get({ key: `page:${index}` });
    const thrown = [];

    await writeThroughKill(cluster, count, (index) =>
      cache
        .set({ key: `page:${index}`, data: { index }, tags: tagsOf(index) })
        .catch((error) => thrown.push(error)),
    );

    expect(logger.warn).toHaveBeenCalledWith("Redis cache connection closed");
    expect(thrown.length, thrown.join("\n")).toBeLessThanOrEqual(WRITERS);
    const stored = await found(count, get);
    expect(stored.length).toBeGreaterThanOrEqual(count - WRITERS);
    logger.warn.mockClear();
    await cache.clear({
      tags: range(150).map((index) => `Product:${index}`),
      options: { autoInvalidate: true },
    });
    expect(await found(count, get)).toEqual(stored.filter((index) => index >= 150));
    await cache.clear({ tags: ["Price:60"] });
    expect(await found(count, get)).toEqual([]);
    expect(logger.warn).not.toHaveBeenCalled();
  });
}
