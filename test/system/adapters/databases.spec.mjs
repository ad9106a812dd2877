// Tests TypeORM's query cache, whose keys are SQL texts, and Redis clients that use database 1
// (redis://host/1). The libraries are unmodified, and must also work while a node is killed.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { connect } from "ringhold";
import { DataSource, EntitySchema } from "typeorm";
import { expect, onTestFinished, test, vi } from "vitest";

const addresses = process.env.REDIS_ADDRESSES.split(",");
const command = join(import.meta.dirname, "../../../dist/src/cli/main.js");
const cluster = (...args) =>
  promisify(execFile)(process.execPath, [command, "cluster", ...args, "--state", process.env.RINGHOLD_STATE]);

// A wide table makes a query of about 3,500 bytes.
const details = Array.from({ length: 60 }, (_, index) => [
  `detail_number_${index}`,
  { type: Number, default: 0 },
]);
const Product = new EntitySchema({
  name: "Product",
  columns: { id: { type: Number, primary: true }, name: { type: String }, ...Object.fromEntries(details) },
});

/** Starts an application with its own SQL database, in which every product has the given name. */
async function application(url, name) {
  const cache = { type: "redis", options: { url }, duration: 600_000 };
  const source = new DataSource({ type: "sqljs", entities: [Product], synchronize: true, cache });
  await source.initialize();
  onTestFinished(() => source.destroy());
  const products = source.getRepository(Product);
  await products.insert(Array.from({ length: 10 }, (_, id) => ({ id, name })));
  return {
    cache: source.queryResultCache,
    nameOf: async (id) => (await untilAnswered(() => products.find({ where: { id }, cache: true })))[0].name,
  };
}

function ioredis(url) {
  const redis = new Redis(url);
  onTestFinished(() => redis.disconnect());
  return redis;
}

/** Repeats a call that failed because it took over two seconds. */
async function untilAnswered(call, onTimeout = () => {}) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call();
    } catch (error) {
      if (attempt === 3 || !/^TIMEOUT /.test(error.message)) throw error;
      onTimeout();
    }
  }
}

/** KEYS and DBSIZE read one replica, which may receive an acknowledged write a moment later. */
const soon = (check) => vi.waitFor(check, 20_000);

test("TypeORM shares cached queries with long keys within a database, and clears only that one", async () => {
  const first = await application(`redis://${addresses[0]}/1`, "first");
  const second = await application(`redis://${addresses[1]}/1`, "second");
  const apart = await application(`redis://${addresses[2]}`, "apart");

  expect([await first.nameOf(1), await second.nameOf(1), await apart.nameOf(1)]).toEqual([
    "first",
    "first",
    "apart",
  ]);

  const lister = ioredis(`redis://${addresses[0]}/1`);
  const key = await soon(async () => {
    const [found] = await lister.keys("SELECT*");
    expect(found).toMatch(/^SELECT .{3000,} -- PARAMETERS: /);
    return found;
  });
  await first.cache.clear();
  expect(await second.nameOf(1)).toBe("second");
  expect(await ioredis(`redis://${addresses[2]}`).exists(key)).toBe(1);
});

test(
  "Cached queries and counters in database 2 stay right while a node dies",
  { tags: "soak" },
  async () => {
    const url = `redis://${addresses[0]}/2`;
    const [writer, reader] = [await application(url, "cached"), await application(url, "not cached")];
    for (let id = 0; id < 10; id++) await writer.nameOf(id);
    const nodeRedis = await createClient({ url: `redis://${addresses[1]}/2` }).connect();
    onTestFinished(() => nodeRedis.destroy());
    const clients = [ioredis(url), nodeRedis];
    const counters = Array.from({ length: 10 }, () => ({ value: 0, timeouts: 0 }));
    const round = async () => {
      for (const [id, counter] of counters.entries()) {
        expect(await reader.nameOf(id)).toBe("cached");
        const increment = () => clients[id % 2].incr(`counter:${id}`);
        const value = await untilAnswered(increment, () => counter.timeouts++);
        // An increment that timed out may still have been applied, but at most once.
        const extra = value - counter.value - 1;
        expect(extra).toBeGreaterThanOrEqual(0);
        expect(extra).toBeLessThanOrEqual(counter.timeouts);
        counter.timeouts -= extra;
        counter.value = value;
      }
    };
    const during = async (step) => {
      let isOver = false;
      const running = step.finally(() => (isOver = true));
      while (!isOver) await round();
      await running;
      await round();
    };

    try {
      await during(cluster("kill", "node-3"));
      const cache = await connect(process.env.RINGHOLD_URL, { timeout: 10_000 });
      onTestFinished(() => cache.close());
      await cache.clear();
      await round();
    } finally {
      await cluster("restart", "node-3");
    }

    const restarted = ioredis(`redis://${addresses[2]}/2`);
    expect(await untilAnswered(() => restarted.get("counter:0"))).toBe(String(counters[0].value));
    await soon(async () => expect(await clients[0].dbsize()).toBe(20));
    await untilAnswered(() => clients[0].flushall());
  },
  120_000,
);
