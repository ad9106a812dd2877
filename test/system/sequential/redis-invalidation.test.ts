// The ways in which cache libraries delete a group of entries, on three nodes.

import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { connect, type EmbeddedNode } from "../../../src/index.ts";
import { encode, type RawRedis } from "../../support/raw-redis.ts";
import { closeDialled, dial, startThree, stopNodes } from "../../support/redis-nodes.ts";
import { send } from "../../support/redis-words.ts";

type Words = readonly string[];

const EACH = "local n = 0 for _, key in ipairs";
const DELETE = "n = n + redis.call('del', key)";
const MEMBERS = `${EACH}(redis.call('smembers', KEYS[1])) do`;
const DRAIN = `${EACH}(KEYS) do n = n + #(redis.call('get', key) or '') redis.call('del', key) end return n`;
const SUM = `${EACH}(KEYS) do n = n + (redis.call('get', key) or 0) redis.call('del', key) end return n`;
const SCAN = `local n, at = 0, '0'
repeat
  local page = redis.call('scan', at, 'match', ARGV[1])
  if #page[2] > 0 then n = n + redis.call('unlink', unpack(page[2])) end
  at = page[1]
until at == '0'
return n`;

/** Commands that delete the keys `GROUP:N`, which the set `GROUP` names. The last returns their count. */
const FLUSHES: Readonly<Record<string, (group: string, keys: Words) => readonly Words[]>> = {
  "A script on its KEYS": (group, keys) => [
    [
      "eval",
      `${EACH}(KEYS) do ${DELETE} redis.call('srem', ARGV[1], key) end return n`,
      `${keys.length}`,
      ...keys,
      group,
    ],
  ],
  "A script on SMEMBERS": (group) => [
    ["eval", `${MEMBERS} ${DELETE} end redis.call('del', KEYS[1]) return n`, "1", group],
  ],
  "A script that reads TTLs": (group) => [
    [
      "eval",
      `${MEMBERS} if redis.call('ttl', key) > 0 then ${DELETE} end end redis.call('del', KEYS[1]) return n`,
      "1",
      group,
    ],
  ],
  "A script on the command KEYS": (group) => [
    ["eval", `${EACH}(redis.call('keys', ARGV[1])) do ${DELETE} end return n`, "0", `${group}:*`],
  ],
  "A script on SCAN": (group) => [["eval", SCAN, "0", `${group}:*`]],
  MULTI: (_group, keys) => [["multi"], ...keys.map((key) => ["del", key]), ["exec"]],
};

let nodes: readonly EmbeddedNode[];
let groups = 0;

afterEach(closeDialled);

/** Stores a group of entries that expire, and its index, which does not. */
async function storeGroup(redis: RawRedis, length: number): Promise<readonly [string, Words]> {
  const group = `g${groups++}`;
  const keys = Array.from({ length }, (_, index) => `${group}:${index}`);
  expect(await send(redis, ["sadd", group, ...keys])).toBe(`:${length}\r\n`);
  await nodes[0]!.cache().setMany(
    keys.map((key) => [key, "old"] as const),
    { ttl: "1h" },
  );
  return [group, keys];
}

async function expectFlush(name: string, size: number): Promise<void> {
  const [redis, other] = [await dial(nodes[0]!), await dial(nodes[1]!)];
  const [group, keys] = await storeGroup(redis, size);
  await redis.ask(`set ${group}-other v`);
  const commands = FLUSHES[name]!(group, keys);

  redis.write(Buffer.concat(commands.map((words) => encode(words.map((word) => Buffer.from(word))))));
  let reply = "";
  for (const _ of commands) reply = await redis.reply();

  expect(reply).toBe(name === "MULTI" ? `*${size}\r\n${":1\r\n".repeat(size)}` : `:${size}\r\n`);
  expect(await send(other, ["exists", ...keys], ["exists", `${group}-other`])).toBe(":0\r\n:1\r\n");
}

describe("With free memory", () => {
  beforeAll(async () => {
    nodes = await startThree();
  });
  afterAll(stopNodes);

  for (const name of Object.keys(FLUSHES)) {
    test.each([100, name === "MULTI" ? 10_001 : 1_001])(`${name} deletes all of %i entries`, (size) =>
      expectFlush(name, size),
    );
    test(`${name} deletes all of 100,000 entries`, { tags: "soak" }, () => expectFlush(name, 100_000));
  }

  test("A script leaves no entry outside its index, when entries are added during the flush", async () => {
    const [redis, writer] = [await dial(nodes[0]!), await dial(nodes[1]!)];
    const [group, keys] = await storeGroup(redis, 500);
    const flush = FLUSHES["A script on SMEMBERS"]!(group, keys);

    const flushing = send(redis, ...flush);
    for (let index = 480; index < 520; index++)
      await send(writer, ["set", `${group}:${index}`, "new"], ["sadd", group, `${group}:${index}`]);
    await flushing;
    await send(redis, ...flush);

    expect(await redis.ask(`keys ${group}:*`)).toBe("*0\r\n");
  });

  test("A script flushes a group, and keeps the new members, when a writer never stops adding", async () => {
    const [redis, writer] = [await dial(nodes[0]!), await dial(nodes[1]!)];
    const [group, keys] = await storeGroup(redis, 1_000);
    let reply: string | undefined;
    let added = 0;

    void send(redis, ...FLUSHES["A script on SMEMBERS"]!(group, keys)).then((text) => {
      reply = text;
    });
    for (; reply === undefined; added++)
      await send(writer, ["set", `${group}:new${added}`, "new"], ["sadd", group, `${group}:new${added}`]);

    expect(reply).toMatch(/^:/);
    expect(await send(redis, ["exists", ...keys])).toBe(":0\r\n");
    expect(await redis.ask(`scard ${group}`)).toBe(`:${1_000 + added - Number(reply.slice(1))}\r\n`);
  });

  test("Two scripts that read and delete 150 values return each value once", async () => {
    const clients = [await dial(nodes[0]!), await dial(nodes[1]!)];
    for (let round = 0; round < 3; round++) {
      const [, keys] = await storeGroup(clients[0]!, 150);

      const replies = await Promise.all(clients.map((redis) => send(redis, ["eval", DRAIN, "150", ...keys])));

      expect(replies.sort()).toEqual([":0\r\n", ":450\r\n"]);
    }
  });

  test("A script that sums and deletes 3,000 counters counts each concurrent increment once", async () => {
    const [redis, writer] = [await dial(nodes[0]!), await dial(nodes[1]!)];
    const keys = Array.from({ length: 3_000 }, (_, index) => `views:${index}`);
    await nodes[0]!.cache().setMany(keys.map((key) => [key, 1] as const));
    const sum = async (): Promise<number> =>
      Number((await send(redis, ["eval", SUM, "3000", ...keys])).slice(1));

    const first = sum();
    for (let index = 0; index < 100; index++)
      expect(await writer.ask(`incr views:${30 * index}`)).toMatch(/^:/);

    expect((await first) + (await sum())).toBe(3_100);
    expect(await redis.ask("keys views:*")).toBe("*0\r\n");
  });

  test("A script reads and deletes 100,000 values", { tags: "soak" }, async () => {
    const redis = await dial(nodes[0]!);
    const [, keys] = await storeGroup(redis, 100_000);

    expect(await send(redis, ["eval", DRAIN, "100000", ...keys])).toBe(":300000\r\n");
    expect(await send(redis, ["exists", ...keys])).toBe(":0\r\n");
  });

  test("MULTI sees a script's deletes, and keeps a key that it sets after them", async () => {
    const redis = await dial(nodes[0]!);
    const [group, [first = "", second = ""]] = await storeGroup(redis, 200);

    await send(redis, ["multi"], ["eval", SCAN, "0", `${group}:*`], ["get", first], ["set", second, "new"]);

    expect(await redis.ask("exec")).toBe("*3\r\n:200\r\n$-1\r\n+OK\r\n");
    expect(await send(redis, ["mget", first, second])).toBe("*2\r\n$-1\r\n$3\r\nnew\r\n");
  });

  test.each([`${DELETE} end error('no')`, `${DELETE} end redis.pcall('setbit', 'b', 2^31, 1)`])(
    "A script deletes nothing when it fails or meets a limit: %s",
    async (body) => {
      const redis = await dial(nodes[0]!);
      const [group, keys] = await storeGroup(redis, 200);

      expect(await send(redis, ["eval", `${MEMBERS} ${body}`, "1", group])).toMatch(/^-ERR/);
      expect(await send(redis, ["exists", ...keys])).toBe(":200\r\n");
    },
  );
});

describe("With full memory", () => {
  const VALUE = "x".repeat(2_000);
  afterEach(stopNodes);

  /** Writes a megabyte of entries that expire and that nobody reads. */
  async function writeMegabyte(): Promise<void> {
    const entries = Array.from({ length: 500 }, (_, index) => [`f${groups}:${index}`, VALUE] as const);
    groups++;
    await nodes[0]!.cache().setMany(entries, { ttl: "1h" });
  }

  /** Overfills the cache while a group is in use, and flushes the group. Returns how many entries stay. */
  async function staleAfterFlush(eviction: "all" | "volatile", size: number): Promise<string> {
    const megabytes = size > 1_000 ? 48 : 4;
    nodes = await startThree({ eviction, memory: `${megabytes}mb` });
    const redis = await dial(nodes[0]!);
    const [group, keys] = await storeGroup(redis, size);
    await nodes[0]!.cache().setOf("unused").add("member");
    for (let written = 0; written < 2 * megabytes; written++) {
      if (written % megabytes === 0) expect(await send(redis, ["exists", ...keys])).toBe(`:${size}\r\n`);
      await writeMegabyte();
    }
    expect(nodes[0]!.status().store.evictionsTotal).toBeGreaterThan(0);
    expect(await send(redis, ...FLUSHES["A script on SMEMBERS"]!(group, keys))).toMatch(/^:/);
    return send(redis, ["exists", ...keys]);
  }

  test("A flush leaves none of 1,000 entries with eviction all, which evicts a set of the SDK", async () => {
    expect(await staleAfterFlush("all", 1_000)).toBe(":0\r\n");
    expect(nodes[0]!.status().store.persistentCollectionEvictionsTotal).toBe(1);
  });

  test("A flush leaves none of 1,000 entries with eviction volatile", async () => {
    expect(await staleAfterFlush("volatile", 1_000)).toBe(":0\r\n");
  });

  test("A flush leaves none of 100,000 entries with eviction volatile", { tags: "soak" }, async () => {
    expect(await staleAfterFlush("volatile", 100_000)).toBe(":0\r\n");
  });

  test("MULTI writes values of twice the size limit in total, and names the limit beyond that", async () => {
    nodes = await startThree({ valueBytesMax: 10_000 });
    const redis = await dial(nodes[0]!);
    const addToThree = async (member: string): Promise<string> => {
      await send(redis, ["multi"], ...["a", "b", "c"].map((key) => ["sadd", key, member.repeat(4_000)]));
      return redis.ask("exec");
    };

    expect(await addToThree("x")).toBe("*3\r\n:1\r\n:1\r\n:1\r\n");
    expect(await addToThree("y")).toMatch(/^-EXECABORT .*The values of the transaction .* 20000 allowed/);
  });

  test("Writes without a TTL fail with OOM, and no such key is lost, with eviction volatile", async () => {
    nodes = await startThree({ eviction: "volatile", memory: "4mb" });
    const [redis, cache] = [await dial(nodes[0]!), await connect(nodes[0]!.url)];
    onTestFinished(() => cache.close());
    const keys = Array.from({ length: 1_300 }, (_, index) => `k${index}`);

    const replies = (await send(redis, ...keys.map((key) => ["set", key, VALUE]))).split("\r\n");
    for (let written = 0; written < 5; written++) await writeMegabyte();

    const stored = keys.filter((_, index) => replies[index] === "+OK");
    expect(stored.length).toBeGreaterThan(950);
    expect(await send(redis, ["exists", ...keys])).toBe(`:${stored.length}\r\n`);
    const large = VALUE.repeat(2);
    expect(await send(redis, ["setex", "t", "900", large], ["set", "k0", "y".repeat(2_000)])).toBe(
      "+OK\r\n+OK\r\n",
    );
    for (const line of [
      `set a ${large}`,
      `sadd a ${large}`,
      `append k0 ${large}`,
      `msetnx a ${large} b 1`,
      "persist t",
    ])
      expect(await redis.ask(line)).toMatch(/^-OOM command not allowed when used memory > 'maxmemory'/);
    await expect(cache.set("a", large)).rejects.toMatchObject({ code: "ERR_FULL", applied: "no" });
    expect(await send(redis, ["rename", "k1", "moved"], ["rename", "moved", "k1"])).toBe("+OK\r\n+OK\r\n");
    expect(await redis.ask("info memory")).toContain("maxmemory_policy:volatile-lru");
    await send(redis, ["del", ...stored]);
    await expect.poll(() => redis.ask("persist t"), { timeout: 20_000 }).toBe(":1\r\n");
  });
});
