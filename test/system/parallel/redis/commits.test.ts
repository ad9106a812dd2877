// Tests Redis commands and scripts on several keys beside invalidations, other writers and a full store.

import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { encode, type RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, dial, PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";

const TAKE_ALL = "for _, key in ipairs(KEYS) do redis.call('get', key) redis.call('del', key) end";

let node: EmbeddedNode;
let cache: Cache;

beforeAll(async () => {
  node = await start({ ...PATIENT_NODE, memory: "8mb" });
  cache = await connect(node.url, { timeout: 20_000 });
});
afterEach(closeDialled);
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

function run(redis: RawRedis, script: string, keys: readonly string[]): Promise<string> {
  redis.write(encode(["eval", script, String(keys.length), ...keys].map((word) => Buffer.from(word))));
  return redis.reply();
}

async function setKeys(prefix: string, count: number, value: string): Promise<string[]> {
  const keys = Array.from({ length: count }, (_, index) => `${prefix}${index}`);
  await cache.setMany(keys.map((key) => [key, value] as const));
  return keys;
}

test.each(["rename", "copy"])(
  "%s saves no value from a concurrent invalidation of its tag or view",
  async (command) => {
    const redis = await dial(node);
    for (let round = 0; round < 60; round++) {
      const prefix = `${command}${round}:`;
      const isByTag = round % 2 === 0;
      await cache.set(`${prefix}a`, "old", { tags: isByTag ? [prefix] : [] });

      const removal = isByTag ? cache.invalidateTags(prefix) : cache.view(prefix).clear();
      for (let turn = 0; turn < round % 3; turn++) await new Promise(setImmediate);
      await Promise.all([removal, redis.ask(`${command} ${prefix}a ${prefix}b`)]);

      expect(await cache.get(`${prefix}b`)).toBeUndefined();
    }
  },
);

test("RENAME keeps a large hash, which can still be edited, when the target's view was cleared before", async () => {
  const redis = await dial(node);
  await cache.hash("draft:1").set("text", "x".repeat(50_000));
  await cache.view("live:").clear();

  await redis.ask("rename draft:1 live:1");
  await redis.ask("hset live:1 title new");

  expect([await redis.ask("hlen live:1"), await redis.ask("hstrlen live:1 text")]).toEqual([
    ":2\r\n",
    ":50000\r\n",
  ]);
});

test("A long script runs again when a key that it only read changes during its commit", async () => {
  const [redis, other] = [await dial(node), await dial(node)];
  const keys = Array.from({ length: 2_500 }, (_, index) => `job:${index}`);
  await cache.setMany(
    keys.map((key) => [key, "1"] as const),
    { pinned: true },
  );
  const { pinnedBytes } = node.status().store;

  const reply = run(redis, `if redis.call('get', 'stop') then return 0 end ${TAKE_ALL} return 1`, keys);
  // A prepared key does not count as pinned.
  while (node.status().store.pinnedBytes === pinnedBytes) await new Promise(setImmediate);
  await other.ask("set stop 1");

  expect(await reply).toBe(":0\r\n");
  expect(await cache.getMany(keys)).not.toContain(undefined);
  await cache.deleteMany(keys);
});

test("A script fails with the memory that it needs, and changes nothing, when its keys cannot all be prepared", async () => {
  const keys = await setKeys("large:", 135, "x".repeat(50_000));
  const before = await cache.getEntry(keys[0]!);

  const reply = await run(await dial(node), TAKE_ALL, keys);

  expect(reply).toMatch(/^-OOM .* set memory to at least 9mb/);
  expect(await cache.getMany(keys)).not.toContain(undefined);
  expect((await cache.getEntry(keys[0]!))?.version).toBe(before?.version);
});
