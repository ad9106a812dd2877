// Races commands on several keys through ioredis. With four nodes, each lacks some of the keys.

import { Redis } from "ioredis6";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startCluster, type TestCluster } from "../../../../src/testing/index.ts";

type Command = (string | number)[];

let cluster: TestCluster;
let one: Redis;
let other: Redis;
let reader: Redis;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 4, redis: true, relays: false, node: { memory: "32mb" } });
  [one, other, reader] = cluster.redisUrls.slice(0, 3).map((url) => new Redis(url)) as [Redis, Redis, Redis];
});

afterAll(async () => {
  for (const redis of [one, other, reader]) redis.disconnect();
  await cluster.stop();
});

function keysOf(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${name}:${index}`);
}

function mset(redis: Redis, keys: readonly string[], value: string | number): Promise<unknown> {
  return redis.mset(keys.flatMap((key) => [key, value]));
}

async function multi(redis: Redis, commands: Command[]): Promise<unknown[]> {
  return (await redis.multi(commands).exec())!.map(([error, value]) => error ?? value);
}

/** Reads again and again while `write` runs `count` times, and returns what was read. */
async function readsDuring<T>(
  count: number,
  write: (round: number) => Promise<unknown>,
  read: () => Promise<T>,
) {
  await write(0);
  let isWriting = true;
  const reads: T[] = [];
  const writeAll = async (): Promise<void> => {
    for (let round = 1; round <= count; round++) await write(round);
    isWriting = false;
  };
  const readAll = async (): Promise<void> => {
    while (isWriting) reads.push(await read());
  };
  await Promise.all([writeAll(), readAll()]);
  return reads;
}

function torn(reads: readonly (readonly unknown[])[]): readonly unknown[] {
  return reads.filter((values) => new Set(values).size > 1);
}

describe("MGET", () => {
  test.each([
    ["MSET", 8, 60],
    ["MSET", 1_000, 4],
    ["MULTI", 8, 60],
    ["MULTI", 1_000, 4],
  ])("returns the values of one %s of %i keys", async (name, size, count) => {
    const keys = keysOf(`${name}${size}`, size);
    const sets = (value: number): Command[] => keys.map((key) => ["set", key, value]);
    const write = (round: number) => (name === "MSET" ? mset(one, keys, round) : multi(one, sets(round)));

    const reads = await readsDuring(count, write, () => reader.mget(keys));

    expect(torn(reads)).toHaveLength(0);
    expect(await reader.mget(keys)).toEqual(keys.map(() => String(count)));
  });

  test("shows no newer value than the reads behind it in a pipeline", async () => {
    const keys = keysOf("pipelined", 8);
    const read = async (): Promise<number[]> => {
      const replies = await Promise.all([reader.mget(keys), reader.get(keys[0]!), reader.mget(keys)]);
      return [replies[0][0], replies[1], replies[2][0]].map(Number);
    };

    const reads = await readsDuring(60, (round) => mset(one, keys, round), read);

    expect(reads).toEqual(reads.map((rounds) => rounds.toSorted((a, b) => a - b)));
  });

  test("does not fail while single writes keep changing its keys", async () => {
    const keys = keysOf("counter", 8);

    const reads = await readsDuring(
      30,
      () => Promise.all(keys.map((key, index) => (index % 2 === 0 ? one : other).incr(key))),
      () => reader.mget(keys),
    );

    expect(reads.flat()).not.toContain(null);
  });
});

test.each(["del", "unlink"] as const)("MGET, EXISTS and MULTI see all keys of a %s or none", async (name) => {
  const keys = keysOf(name, 8);
  const gets = keys.map((key) => ["get", key]);

  const reads = await readsDuring(
    60,
    (round) => (round % 2 === 0 ? mset(one, keys, round) : one[name](keys)),
    () => Promise.all([reader.mget(keys), reader.exists(keys), multi(other, gets)]),
  );

  expect(torn(reads.flatMap(([values, , replies]) => [values, replies]))).toEqual([]);
  expect(reads.map(([, count]) => count).filter((count) => count % keys.length !== 0)).toEqual([]);
});

test.each([
  [8, 30],
  [1_000, 2],
])("two MSETs of the same %i keys leave the values of one", async (size, rounds) => {
  const keys = keysOf(`both${size}`, size);
  const left: unknown[][] = [];

  for (let round = 0; round < rounds; round++) {
    await Promise.all([mset(one, keys, "one"), mset(other, keys.toReversed(), "other")]);
    left.push(await reader.mget(keys));
  }

  expect(torn(left)).toHaveLength(0);
});

test("of two DELs of the same keys, one counts them all", async () => {
  const keys = keysOf("counted", 8);
  for (let round = 0; round < 20; round++) {
    await mset(one, keys, round);

    const counts = await Promise.all([one.del(keys), other.del(keys.toReversed())]);

    expect(counts.toSorted()).toEqual([0, keys.length]);
  }
});

test("DEL deletes values that are too large for a transaction", async () => {
  const keys = keysOf("large", 20);
  for (const key of keys) await one.set(key, "x".repeat(900_000));

  expect(await one.del(keys)).toBeGreaterThan(keys.length / 2);
  expect(await reader.exists(keys)).toBe(0);
});

test("two COPYs in opposite directions do not swap their keys", async () => {
  for (let round = 0; round < 20; round++) {
    await one.mset("left", "L", "right", "R");

    await Promise.all([one.copy("left", "right", "REPLACE"), other.copy("right", "left", "REPLACE")]);

    expect(torn([await reader.mget("left", "right")])).toEqual([]);
  }
});

describe("MULTI", () => {
  const claims = {
    commands: async (redis: Redis, [own, theirs]: string[]) =>
      (
        await multi(redis, [
          ["get", theirs!],
          ["set", own!, "taken"],
        ])
      )[0],
    script: (redis: Redis, keys: string[]) =>
      redis.eval("redis.call('set', KEYS[1], 'taken') return redis.call('get', KEYS[2])", 2, ...keys),
  };

  test.each(["commands", "script"] as const)(
    "sees the write of another that does not see its own: %s",
    async (name) => {
      for (let round = 0; round < 20; round++) {
        const keys = keysOf(`skew:${name}:${round}`, 2);

        const seen = await Promise.all([claims[name](one, keys), claims[name](other, keys.toReversed())]);

        expect(seen).toContain("taken");
      }
    },
  );

  test("that only reads keeps the order of single writes that never pause", async () => {
    const keys = keysOf("ordered", 4);
    const write = async (round: number): Promise<void> => {
      for (const key of keys) await one.set(key, round);
    };

    const reads = await readsDuring(40, write, () =>
      multi(
        reader,
        keys.map((key) => ["get", key]),
      ),
    );

    const numbers = reads.map((values) => values.map(Number));
    expect(numbers).toEqual(numbers.map((values) => values.toSorted((a, b) => b - a)));
  });

  test("is aborted if a watched key was created and deleted again", async () => {
    await one.watch("brief");
    await other.set("brief", "v");
    await other.del("brief");

    expect(await one.multi().set("unwritten", "v").exec()).toBeNull();
  });

  test("commits if a watched key was deleted before WATCH, and again without effect", async () => {
    await other.set("gone", "v");
    await other.del("gone");
    await one.watch("gone");
    await other.del("gone");

    expect(await one.multi().set("gone", "back").exec()).toEqual([[null, "OK"]]);
  });

  test.each([
    ["100,001 keys", [["del", ...keysOf("many", 100_000)]], /100001 keys, more than the 100000/],
    ["a flush", [["flushdb"]], /a flush cannot be atomic/],
    ["KEYS after a write", [["keys", "*"]], /KEYS would miss its writes/],
    ["DBSIZE after a write", [["dbsize"]], /DBSIZE would miss its writes/],
  ])("with %s is refused, and writes nothing", async (_what, commands, message) => {
    await one.set("refused", "old");

    await expect(one.multi([["set", "refused", "new"], ...commands]).exec()).rejects.toThrow(message);

    expect(await one.get("refused")).toBe("old");
  });
});
