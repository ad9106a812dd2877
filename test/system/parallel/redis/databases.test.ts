// Tests numbered databases and long keys in features that cannot be compared with Redis: the SDK, users,
// client-side caching, exports, snapshots and the dashboard. The differential test covers the commands.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { storedChangeOf, storedKeyOf } from "../../../../src/io/long-redis-keys.ts";
import { userEntry } from "../../../../src/server/security/users.ts";
import { expectListed, listed } from "../../../support/listed.ts";
import type { RawRedis } from "../../../support/raw-redis.ts";
import {
  closeDialled,
  dial,
  PATIENT_NODE,
  start,
  startThree,
  stopNodes,
} from "../../../support/redis-nodes.ts";
import { bulkStrings, scanAll, send } from "../../../support/redis-words.ts";
import { ringhold } from "../../../support/run-command.ts";

const LONG = `query:${"x".repeat(3_000)}`;
const OK = "+OK\r\n";
const PATIENT = { timeout: 20_000 };
const folder = mkdtempSync(join(tmpdir(), "ringhold-databases-"));
let nodes: readonly EmbeddedNode[];

// Each node has two thirds of the keys, so that counts and listings need the other nodes.
beforeAll(async () => {
  nodes = await startThree({ ...PATIENT_NODE, replicas: 2, write: "all" });
});
afterEach(closeDialled);
afterAll(async () => {
  await stopNodes();
  rmSync(folder, { recursive: true });
});

async function inDatabase(node: EmbeddedNode, database: number): Promise<RawRedis> {
  const redis = await dial(node);
  expect(await redis.ask(`select ${database}`)).toBe(OK);
  return redis;
}

/** Stores the database's number under `a` and under {@link LONG}, in databases 0, 1 and 15. */
async function fill(node: EmbeddedNode): Promise<void> {
  for (const database of ["0", "1", "15"]) {
    const commands = [
      ["select", database],
      ["mset", "a", database, LONG, database],
    ];
    expect(await send(await dial(node), ...commands)).toBe(OK + OK);
  }
}

async function expectFilled(node: EmbeddedNode, databases: readonly number[] = [0, 1, 15]): Promise<void> {
  for (const database of databases) {
    const redis = await inDatabase(node, database);
    expect(await scanAll(redis)).toEqual(["a", LONG]);
    expect(bulkStrings(await send(redis, ["mget", "a", LONG]))).toEqual([`${database}`, `${database}`]);
    expect(await redis.ask("dbsize")).toBe(":2\r\n");
  }
}

describe("With keys in several databases", () => {
  beforeEach(async () => {
    expect(await (await dial(nodes[0]!)).ask("flushall")).toBe(OK);
    await fill(nodes[0]!);
  });

  test("the SDK reads, lists and counts database 0", async () => {
    const cache = nodes[1]!.cache(PATIENT);

    expect(await cache.get("a")).toBe("0");
    await expectListed(() => cache.keys(), ["a"]);
    expect(await listed(cache.keys({ prefix: "\0" }))).toEqual([]);
    expect(await cache.size()).toBe(2);
  });

  test("the SDK clears database 0 with its long keys, through nodes that wrote no other database", async () => {
    const cache = nodes[1]!.cache(PATIENT);
    await cache.view("\0").clear();

    await cache.clear();

    expect(await cache.size()).toBe(0);
    expect(await send(await dial(nodes[2]!), ["exists", "a", LONG])).toBe(":0\r\n");
    await expectFilled(nodes[2]!, [1, 15]);
    await cache.set("a", "new");
    expect([await cache.get("a"), await cache.size()]).toEqual(["new", 1]);
  });

  test("no key of the SDK or of database 0 names one of their entries", async () => {
    const cache = nodes[1]!.cache(PATIENT);
    const refusal = { code: "ERR_INVALID_ARGUMENT", message: expect.stringContaining("reserved") };

    for (const key of ["\0db:01:a", storedKeyOf(LONG)])
      await expect(cache.set(key, 1)).rejects.toMatchObject(refusal);
    await expect(cache.view("\0db").get(":01:a")).rejects.toMatchObject(refusal);
    expect(() => cache.view("\0db").view(":01:")).toThrow("reserved");
    const redis = await dial(nodes[1]!);
    expect(await send(redis, ["set", "\0db:01:a", "1"])).toMatch(/^-ERR .* reserved/);
    expect(await send(redis, ["del", storedKeyOf(LONG)])).toBe(":0\r\n");
    await expectFilled(nodes[1]!);
  });

  test("FLUSHDB through one node empties one database on all, at once", async () => {
    const redis = await inDatabase(nodes[1]!, 1);
    await send(redis, ["mset", ...Array.from({ length: 200 }, (_, index) => [`k${index}`, "v"]).flat()]);
    expect(await redis.ask("dbsize")).toBe(":202\r\n");

    expect(await send(redis, ["flushdb"], ["dbsize"])).toBe(`${OK}:0\r\n`);

    for (const node of nodes) expect(await (await dial(node)).ask("info keyspace")).not.toContain("db1:");
    await expectFilled(nodes[2]!, [0, 15]);
  });

  // After a stall, a node may send a flush or a needless invalidation at any time. These two tests therefore
  // repeat their commands until neither occurs.
  test("a tracking client hears of its own database's keys, by their whole names", async () => {
    await vi.waitFor(async () => {
      const redis = await inDatabase(nodes[1]!, 1);
      await send(redis, ["hello", "3"], ["client", "tracking", "on"], ["mget", "a", LONG]);
      const [zero, one] = [await dial(nodes[2]!), await inDatabase(nodes[2]!, 1)];

      await zero.ask("set a changed");
      for (const key of [LONG, "a"]) {
        await send(one, ["set", key, "changed"]);
        expect(bulkStrings(await redis.reply())).toEqual(["invalidate", key]);
      }
    });
  });

  test("a BCAST client hears of all databases, and must flush its cache for a long key", async () => {
    const redis = await dial(nodes[1]!);
    await send(redis, ["hello", "3"], ["client", "tracking", "on", "bcast", "prefix", LONG.slice(0, 500)]);
    const one = await inDatabase(nodes[2]!, 1);

    await send(one, ["set", "a", "1"], ["set", LONG, "1"]);
    expect(await redis.reply()).toBe(">2\r\n$10\r\ninvalidate\r\n_\r\n");
    const key = LONG.slice(0, 600);
    await vi.waitFor(async () => {
      await send(one, ["set", key, "1"]);
      expect(bulkStrings(await redis.reply())).toEqual(["invalidate", key]);
    });
  });

  test("an export names each database and whole key, and an import restores them", async () => {
    await send(await inDatabase(nodes[0]!, 1), ["pexpireat", LONG, "4000000000000"]);
    const target = await start(PATIENT_NODE);

    const { stdout } = await ringhold(["snapshot", "export", "-", "--server", nodes[1]!.url]);
    const imported = await ringhold(["snapshot", "import", "-", "--server", target.url], { stdin: stdout });

    const lines: unknown[] = stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(lines).toHaveLength(6);
    expect(lines).toContainEqual({ key: "a", value: "0" });
    expect(lines).toContainEqual({ database: 0, redisKey: LONG, value: "0" });
    expect(lines).toContainEqual({ database: 15, redisKey: "a", value: "15" });
    expect(imported).toMatchObject({ code: 0, stdout: expect.stringContaining("6 entries stored") });
    await expectFilled(target);
    expect(await send(await inDatabase(target, 1), ["ttl", LONG])).toMatch(/^:\d{9}/);
    await target.cache(PATIENT).clear();
    await expectFilled(target, [1, 15]);
    const some = await ringhold([
      "snapshot",
      "export",
      "-",
      "--prefix",
      LONG.slice(0, 400),
      "--server",
      target.url,
    ]);
    expect(some.stderr).toContain("2 entries written");
  });

  test("the dashboard searches database 0 with its long keys, and names the database of a hot key", async () => {
    const address = `http://${new URL(nodes[0]!.url).host}`;

    await send(await inDatabase(nodes[0]!, 15), ["mget", ...Array.from({ length: 2_560 }, () => "a")]);

    const search = async () => (await fetch(`${address}/page/search?prefix=`)).json();
    const keys = ["a", expect.stringMatching(/^query:x/)];
    await vi.waitFor(async () => expect(await search()).toEqual({ keys, hasMore: false }));
    expect(await (await fetch(`${address}/metrics`)).text()).toContain('key="(db 15) *"');
    expect(await (await fetch(`${address}/metrics?keys=true`)).text()).toContain('key="(db 15) a"');
  });
});

test("A key may have 60 KiB, and counts concurrent increments through all nodes", async () => {
  const key = "k".repeat(61_440);
  const clients = await Promise.all([...nodes, ...nodes].map((node) => inDatabase(node, 2)));

  const counts = await Promise.all(clients.map((redis) => send(redis, ["incr", key])));

  expect(counts.sort()).toEqual(clients.map((_, index) => `:${index + 1}\r\n`));
  expect(await scanAll(clients[0]!, "type", "string")).toEqual([key]);
  expect(await send(clients[0]!, ["get", `${key}k`])).toMatch(/^-ERR keys may have at most 61440 bytes/);
});

describe("Collections", () => {
  const [HASH, SET, SCORES] = [`${LONG}:hash`, "set", `${LONG}:scores`];

  beforeEach(async () => {
    expect(await (await dial(nodes[0]!)).ask("flushall")).toBe(OK);
  });

  test("keep their database, whole key, type and expiry through an export and an import", async () => {
    const [zero, three] = [await dial(nodes[0]!), await inDatabase(nodes[0]!, 3)];
    await send(zero, ["hset", HASH, "a", "1"], ["hincrby", HASH, "b", "2"]);
    await send(three, ["sadd", SET, "b", "a"], ["zadd", SCORES, "inf", "a"], ["expire", SCORES, "100000"]);
    await send(three, ["zincrby", SCORES, "1.5", "b"]);

    const { stdout } = await ringhold(["snapshot", "export", "-", "--server", nodes[1]!.url]);
    await zero.ask("flushall");
    await ringhold(["snapshot", "import", "-", "--server", nodes[2]!.url], { stdin: stdout });

    expect(stdout).toContain(JSON.stringify({ database: 0, redisKey: HASH, hash: { a: "1", b: 2 } }));
    expect(stdout).toContain(JSON.stringify({ database: 3, redisKey: SET, set: ["b", "a"] }));
    expect(await scanAll(zero, "type", "hash")).toEqual([HASH]);
    expect([await scanAll(three, "type", "set"), await scanAll(three, "type", "zset")]).toEqual([
      [SET],
      [SCORES],
    ]);
    expect(bulkStrings(await send(three, ["zrange", SCORES, "0", "-1", "withscores"]))).toEqual([
      "b",
      "1.5",
      "a",
      "inf",
    ]);
    expect(await send(three, ["ttl", SCORES])).toMatch(/^:\d{5}/);
  });

  test("under a long key apply each change of concurrent clients on all nodes once", async () => {
    const clients = await Promise.all([...nodes, ...nodes].map((node) => inDatabase(node, 2)));
    const addAndPop = async (redis: RawRedis, index: number): Promise<string[]> => {
      const [count, pop] = [
        ["hincrby", HASH, "count", "1"],
        ["zmpop", "1", SCORES, "min"],
      ];
      const replies = await send(redis, ["zadd", SCORES, "0", `m${index}`], count, count, pop);
      return bulkStrings(replies);
    };

    const pops = await Promise.all(clients.map(addAndPop));

    expect(pops.sort()).toEqual(clients.map((_, index) => [SCORES, `m${index}`, "0"]));
    expect(bulkStrings(await send(clients[0]!, ["hget", HASH, "count"]))).toEqual(["12"]);
    expect(await scanAll(clients[0]!)).toEqual([HASH]);
  });

  test("in other databases and under long keys are out of the SDK's reach", () => {
    for (const key of ["\0db:01:a", storedKeyOf(LONG)])
      expect(() => nodes[0]!.cache().hash(key)).toThrow("reserved");
  });
});

test("TYPE sees through tags and long keys, also on the node that has no copy", async () => {
  const cache = nodes[0]!.cache(PATIENT);
  await cache.set("tagged", "text", { tags: ["t"] });
  await cache.set("tagged object", { a: 1 }, { tags: ["t"] });
  await cache.setOf("tagged set", { tags: ["t"] }).add("a");
  await send(await dial(nodes[0]!), ["set", LONG, "text"]);

  for (const node of nodes) {
    const commands = ["tagged", "tagged object", "tagged set", LONG].map((key) => ["type", key]);
    expect(await send(await dial(node), ...commands)).toBe("+string\r\n+object\r\n+set\r\n+string\r\n");
  }
});

test("A long key can be reserved, so that its compare-and-set succeeds while it is busy", () => {
  const change = { type: "reserve", holdMs: 200 } as const;

  expect(storedChangeOf(LONG, change)).toBe(change);
});

test("An import rejects lines with an invalid database or Redis key", async () => {
  const lines = [{ database: 16 }, { database: "one" }, { tags: ["t"] }, { redisKey: "\0db:01:a" }];
  const stdin = lines.map((line) => JSON.stringify({ redisKey: "a", value: 1, ...line })).join("\n");

  const { code, stdout } = await ringhold(["snapshot", "import", "-", "--server", nodes[0]!.url], { stdin });

  expect([code, stdout]).toEqual([1, "0 entries stored, 0 had expired, 4 lines left out\n"]);
});

test("A snapshot keeps the databases, their flushes, and their protection from a clear", async () => {
  const options = { name: "kept", data: join(folder, "data") };
  const before = await start({ ...PATIENT_NODE, ...options });
  await fill(before);
  await send(await inDatabase(before, 2), ["set", "flushed", "1"], ["flushdb"]);
  await before.stop();

  const after = await start({ ...PATIENT_NODE, ...options });

  await expectFilled(after);
  expect(await send(await inDatabase(after, 2), ["dbsize"], ["exists", "flushed"])).toBe(":0\r\n:0\r\n");
  await after.cache(PATIENT).clear();
  await expectFilled(after, [1, 15]);
});

test("A user's prefixes apply to the keys of every database, in commands, listings and scripts", async () => {
  const usersFile = join(folder, "users.json");
  const [secret, clusterSecret] = ["the secret of the application", "the secret of the whole cluster"];
  const user = userEntry("app", [secret], { classes: ["read", "write", "delete"], prefixes: ["query:"] });
  writeFileSync(usersFile, JSON.stringify({ users: [user] }));
  const node = await start({ ...PATIENT_NODE, secret: clusterSecret, usersFile });
  const [admin, redis] = [await dial(node), await dial(node)];
  await send(admin, ["auth", clusterSecret], ["select", "1"], ["mset", "a", "1", `a${LONG}`, "1"]);

  expect(
    await send(redis, ["auth", "app", secret], ["select", "1"], ["mset", "query:1", "1", LONG, "1"]),
  ).toBe(OK.repeat(3));

  expect(await scanAll(redis)).toEqual(["query:1", LONG]);
  expect(bulkStrings(await redis.ask("keys *")).sort()).toEqual(["query:1", LONG]);
  for (const words of [
    ["get", "a"],
    ["get", `a${LONG}`],
    ["move", "a", "2"],
    ["flushdb"],
    ["eval", "return redis.call('get', 'a')", "0"],
  ])
    expect(await send(redis, words)).toMatch(/^-NOPERM/);
});

test("Cluster mode has long keys, and only database 0", async () => {
  const redis = await dial(await start({ ...PATIENT_NODE, redisCluster: true }));

  expect(await send(redis, ["set", LONG, "1"], ["get", LONG])).toBe(`${OK}$1\r\n1\r\n`);
  for (const line of ["move a 1", "copy a b db 1", `eval "return redis.call('select', 1)" 0`, "select 1"])
    expect(await redis.ask(line)).toMatch(/^-ERR .* not allowed in cluster mode/);
  expect(await redis.ask("flushdb")).toMatch(/^-ERR DB index is out of range/);
});
