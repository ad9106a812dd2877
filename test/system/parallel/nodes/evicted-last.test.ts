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

const SHELTERED: readonly [string, Write][] = [
  ["increment", (key) => cache.increment(key)],
  ["increment in a transaction", (key) => cache.transaction((tx) => tx.increment(key))],
  [
    "increment, and set with keepTtl",
    (key) => cache.increment(key).then(() => cache.set(key, 5, { keepTtl: true, tags: ["t"] })),
  ],
  ["set with ifAbsent", (key) => cache.set(key, "x".repeat(256), { ifAbsent: true, tags: ["t"] })],
  ["INCR", commands("incr KEY")],
  ["DECRBY in MULTI", commands("multi", "decrby KEY 2", "expire KEY 900", "exec")],
  ["INCRBY past 2^53", commands("incrby KEY 9007199254740993")],
  ["INCRBYFLOAT", commands("incrbyfloat KEY 0.5")],
];

test.each<[string, boolean, Write]>([
  ...SHELTERED.map(([name, write]): [string, boolean, Write] => [name, false, write]),
  ["increment with evictLast: true", true, (key) => cache.increment(key, 1, { evictLast: true })],
  [
    "increment in a view with it",
    true,
    (key) => cache.view("key:", { evictLast: true }).increment(key.slice(4)),
  ],
  ["set", false, (key) => cache.set(key, 1)],
  ["rateLimit", true, (key) => cache.rateLimit(key, { limit: 5, per: "1d" })],
  ["SET with NX", true, commands("set KEY 1 NX")],
  ["SADD", true, commands("sadd KEY a")],
  ["INCR in a script", true, commands("eval return(redis.call('incr',KEYS[1])) 1 KEY")],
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

test("counters and short ifAbsent values outlast cached values, unless evictLast is false", async () => {
  const keys = SHELTERED.map(() => newKeys(4));
  await Promise.all(SHELTERED.flatMap(([, write], index) => keys[index]!.map(write)));
  const cached = newKeys(3);
  await cache.increment(cached[0]!, 1, { evictLast: false });
  await cache.set(cached[1]!, 1, { ifAbsent: true, evictLast: false });
  await cache.set(cached[2]!, "x".repeat(257), { ifAbsent: true });

  // Only values that are read again make the main queue move, where a second write puts a counter.
  for (let round = 0; round < 150; round++) {
    const batch = newKeys(50);
    await Promise.all(batch.map((key) => cache.set(key, VALUE)));
    await cache.getMany(batch);
  }

  for (const [index, [name]] of SHELTERED.entries())
    expect(await cache.getMany(keys[index]!), name).not.toContain(undefined);
  expect(await cache.getMany(cached)).toEqual([undefined, undefined, undefined]);
});

test("a flood of counters and ifAbsent values evicts no idle session", async () => {
  await cache.clear();
  const sessions = newKeys(50);
  await Promise.all(sessions.map((key) => cache.set(key, VALUE, { evictLast: true })));

  for (let round = 0; round < 150; round++) {
    const keys = newKeys(50).map((key) => key.padEnd(1_000, "x"));
    await Promise.all(
      keys.map((key) => (round % 2 === 0 ? cache.increment(key) : cache.set(key, 1, { ifAbsent: true }))),
    );
  }

  expect((await cache.getMany(sessions)).filter((value) => value === undefined).length).toBe(0);
});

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
