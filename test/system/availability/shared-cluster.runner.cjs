// A test file that uses the cluster of a global set-up. resilience-examples.test.ts runs it in Jest and Vitest.

const { Redis } = require("ioredis");
const { createCache } = require("ringhold");

test("createCache reads what ioredis wrote", async () => {
  expect(process.env.REDIS_URL).toMatch(/^redis:/);
  const [redis, cache] = [new Redis(process.env.REDIS_URL), await createCache()];
  const key = crypto.randomUUID();

  await redis.set(key, "Ada");

  expect(await cache.get(key)).toBe("Ada");
  await Promise.all([redis.quit(), cache.close()]);
});
