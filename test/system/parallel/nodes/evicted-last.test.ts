// Which entries of the SDK and the Redis port are evicted last, and what a flood of new keys does to them.

import { Redis } from "ioredis6";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cache, connect } from "../../../../src/index.ts";
import { PATIENT_NODE, start, startThree, stopNodes } from "../../../support/redis-nodes.ts";

let cache: Cache;
let redis: Redis;
let keyCount = 0;

beforeAll(async () => {
  const nodes = await startThree({ ...PATIENT_NODE, memory: "4mb" });
  // This node has no copy of some keys, and forwards their commands.
  const fourth = await start({ ...PATIENT_NODE, memory: "4mb", join: new URL(nodes[0]!.url).host });
  cache = await connect(nodes[0]!.url);
  redis = new Redis(`redis://${fourth.redisAddress}`);
});

afterAll(async () => {
  redis.disconnect();
  await cache.close();
  await stopNodes();
});

const newKeys = (count: number): string[] => Array.from({ length: count }, () => `key:${keyCount++}`);

type Write = (key: string) => Promise<unknown>;

const commands =
  (...lines: string[]): Write =>
  (key) =>
    Promise.all(lines.map((line) => redis.call(...(line.replace(/\bKEY\b/, key).split(" ") as [string]))));

test.each<[string, boolean, Write]>([
  ["increment", true, (key) => cache.increment(key)],
  ["increment in a transaction", true, (key) => cache.transaction((tx) => tx.increment(key))],
  ["increment with evictLast: false", false, (key) => cache.increment(key, 1, { evictLast: false })],
  [
    "increment in a view without it",
    false,
    (key) => cache.view("key:", { evictLast: false }).increment(key.slice(4)),
  ],
  ["set with ifAbsent", true, (key) => cache.set(key, "x".repeat(256), { ifAbsent: true, tags: ["t"] })],
  ["set of a long value with ifAbsent", false, (key) => cache.set(key, "x".repeat(257), { ifAbsent: true })],
  ["set with evictLast: false", false, (key) => cache.set(key, 1, { ifAbsent: true, evictLast: false })],
  ["set", false, (key) => cache.set(key, 1)],
  ["INCR", true, commands("incr KEY")],
  ["DECRBY in MULTI", true, commands("multi", "decrby KEY 2", "expire KEY 900", "exec")],
  ["INCRBY past 2^53", true, commands("incrby KEY 9007199254740993")],
  ["INCRBYFLOAT", true, commands("incrbyfloat KEY 0.5")],
  ["SADD", true, commands("sadd KEY a")],
  ["HSET", false, commands("hset KEY a 1")],
  ["HSET in MULTI", false, commands("multi", "hset KEY a 1", "expire KEY 900", "exec")],
  ["HSET in a script", false, commands("eval return(redis.call('hset',KEYS[1],'a',1)) 1 KEY")],
])("%s creates an entry whose evictLast is %s", async (_, isMarked, write) => {
  for (const key of newKeys(8)) {
    await write(key);

    expect((await cache.getEntry(key))!.evictLast ?? false).toBe(isMarked);
  }
});

test("GET reads a counter that its own transaction or script has created", async () => {
  const script = "redis.call('incr', KEYS[1]) return redis.call('get', KEYS[1])";

  expect(await redis.multi().incr("in MULTI").get("in MULTI").exec()).toEqual([
    [null, 1],
    [null, "1"],
  ]);
  expect(await redis.eval(script, 1, "in a script")).toBe("1");
});

test("INCR refuses a fraction at every node", async () => {
  for (const key of newKeys(8)) {
    await cache.increment(key, 0.5);

    await expect(redis.incr(key)).rejects.toThrow("not an integer");
  }
});

const VALUE = "x".repeat(3_000);

test.each<[string, Write]>([
  ["set with evictLast", (key) => cache.set(key, VALUE, { evictLast: true })],
  ["getOrSet", (key) => cache.getOrSet(key, () => VALUE)],
  ["SET", commands(`set KEY ${VALUE}`)],
  ["SADD and EXPIRE", commands(`sadd KEY ${VALUE}`, "expire KEY 900")],
])("a flood of %s pushes out no entry in use", async (_, write) => {
  await cache.clear();
  const used = newKeys(200);
  await Promise.all(used.map((key, index) => cache.set(key, VALUE, { evictLast: index % 2 === 0 })));
  for (let round = 0; round < 3; round++) await cache.getMany(used);

  for (let round = 0; round < 150; round++) await Promise.all(newKeys(50).map(write));

  expect((await cache.getMany(used)).filter((value) => value === undefined).length).toBe(0);
});
