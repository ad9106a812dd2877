// Large collections and expiring fields on three nodes: what an operation moves and decodes, and the limits.
// @module-tag soak

import { once } from "node:events";
import { createConnection } from "node:net";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { checkCollections } from "../../../../src/cli/doctor/large-collection-check.ts";
import { lineOf, parseLine } from "../../../../src/cli/import-export/jsonl-format.ts";
import { Collection } from "../../../../src/core/collections/collection.ts";
import { PaxosAcceptor } from "../../../../src/core/replica/paxos-acceptor.ts";
import { RecordTable } from "../../../../src/core/store/record-table.ts";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { Connection } from "../../../../src/redis/connection/connection.ts";
import { EditQueue } from "../../../../src/redis/keyspace/edit-queue.ts";
import { KeyView } from "../../../../src/redis/keyspace/transaction-view.ts";
import type { RawRedis } from "../../../support/raw-redis.ts";
import {
  closeDialled,
  dial,
  PATIENT_NODE,
  start,
  startThree,
  stopNodes,
} from "../../../support/redis-nodes.ts";
import { send } from "../../../support/redis-words.ts";

let nodes: readonly EmbeddedNode[];
let cache: Cache;

beforeAll(async () => {
  nodes = await startThree({ ...PATIENT_NODE, write: "all" });
  cache = await connect(nodes[0]!.url, { timeout: 30_000 });
});
afterEach(() => {
  closeDialled();
  vi.restoreAllMocks();
});
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

const names = (length: number): string[] => Array.from({ length }, (_, index) => `m${index}`);

/** Sends the lines as one transaction, and returns the reply to EXEC. */
async function transact(redis: RawRedis, lines: readonly string[]): Promise<string> {
  redis.write(`${["multi", ...lines, "exec"].join("\r\n")}\r\n`);
  for (let left = lines.length + 1; left > 0; left--) await redis.reply();
  return redis.reply();
}

test("reads of a sorted set of 120,000 members receive only what they select, through every node", async () => {
  const set = cache.sortedSet("ranking");
  const members = names(120_000).map((member, score) => ({ member, score }));
  while (members.length > 0) await set.add(members.splice(0, 2_000));
  await set.increment("m7", 0.5);
  const connections = await Promise.all(nodes.map(dial));
  const opened = vi.spyOn(Collection, "open");

  for (let round = 0; round < 10; round++) {
    const redis = connections[round % 3]!;
    expect([await set.score("m7"), await set.rank("m9"), await set.size()]).toEqual([7.5, 9, 120_000]);
    expect(await set.rangeByScore(5, 8, { reverse: true, limit: 1 })).toEqual([{ member: "m8", score: 8 }]);
    expect(await redis.ask("zrevrange ranking 0 0")).toBe("*1\r\n$7\r\nm119999\r\n");
    expect(await redis.ask("zcount ranking (10 +inf")).toBe(":119989\r\n");
    expect(await redis.ask("hget ranking a")).toMatch(/^-WRONGTYPE/);
  }

  // Each replica may decode its own copy once.
  expect(opened.mock.calls.filter(([{ value }]) => value!.length > 1_000).length).toBeLessThanOrEqual(3);
});

test("one SADD stores 140,000 members, which is more than one edit may name", async () => {
  expect(await send(await dial(nodes[1]!), ["sadd", "bulk", ...names(140_000)])).toBe(":140000\r\n");
});

test("one SADD of more members than a set can have names the limit, and the connection stays open", async () => {
  const redis = await dial(nodes[1]!);

  redis.write(`*524291\r\n$4\r\nsadd\r\n${"$1\r\nk\r\n".repeat(524_290)}`);

  expect(await redis.reply()).toContain("a command may have 262144 arguments");
  expect(await redis.ask("exists k")).toBe(":0\r\n");
});

test("HSCAN returns pages that together have each field once, when each comes from another node", async () => {
  await cache.hash("paged").set(Object.fromEntries(names(2_000).map((name) => [name, 1])));
  const connections = await Promise.all(nodes.map(dial));
  const pages: string[][] = [];

  for (let cursor = "0"; cursor !== "0" || pages.length === 0; ) {
    const reply = await connections[pages.length % 3]!.ask(`hscan paged ${cursor} count 100`);
    cursor = reply.split("\r\n")[2]!;
    pages.push(reply.match(/m\d+/g) ?? []);
  }

  expect(pages.length).toBeGreaterThan(15);
  expect(pages.flat().sort()).toEqual(names(2_000).sort());
});

test("MULTI does not encode a hash for each of its commands, and COPY takes the hash as it is then", async () => {
  const redis = await dial(nodes[1]!);
  const lines = names(300).flatMap((name) => [
    `hset multi ${name} 1`,
    "expire multi 600",
    `hget multi ${name}`,
  ]);
  const encoded = vi.spyOn(Collection.prototype, "encode");

  const reply = await transact(redis, [...lines, "copy multi copy", "hdel multi m0", "hset copy a 1"]);

  expect(reply).toBe(`*903\r\n${":1\r\n:1\r\n$1\r\n1\r\n".repeat(300)}${":1\r\n".repeat(3)}`);
  expect(encoded.mock.calls.length).toBeLessThan(100);
  expect([await cache.hash("multi").size(), await cache.hash("copy").size()]).toEqual([299, 301]);
});

test("SUNION past the limit is refused before it reads a member, also in MULTI", async () => {
  const redis = await dial(nodes[0]!);
  const keys = names(18);
  for (const key of keys) await cache.setOf(key).add("x".repeat(1_000_000));
  const copied = vi.spyOn(RecordTable.prototype, "entryOf");

  const line = `sunion ${keys.join(" ")}`;
  expect(await redis.ask(line)).toContain("-ERR one command may read at most 16777216 bytes");
  expect(await transact(redis, [line])).toMatch(/^-EXECABORT .*one command may read at most 16777216 bytes/);

  // Hinted handoff may still be reading a few of the sets.
  expect(copied.mock.calls.length).toBeLessThan(keys.length);
});

test("SUNION of large sets starts only after another has ended", async () => {
  const keys = ["u1", "u2", "u3"];
  for (const key of keys) await cache.setOf(key).add("x".repeat(400_000));
  const clients = [await dial(nodes[0]!), await dial(nodes[0]!)];
  const reads = vi.spyOn(KeyView.prototype, "get");
  const ends = vi.spyOn(KeyView.prototype, "done");

  const replies = await Promise.all(clients.map((redis) => redis.ask("sunion u1 u2 u3")));

  for (const reply of replies) expect(reply.slice(0, 12)).toBe("*1\r\n$400000\r");
  const second = reads.mock.contexts.findIndex((view) => view !== reads.mock.contexts[0]);
  expect(reads.mock.invocationCallOrder[second]).toBeGreaterThan(ends.mock.invocationCallOrder[0]!);
});

test("a large SUNION waits until another client has read its own large union", async () => {
  const keys = names(14).map((name) => `unread:${name}`);
  for (const key of keys) await cache.setOf(key).add(key.padEnd(1_000_000));
  const { hostname, port } = new URL(`redis://${nodes[0]!.redisAddress}`);
  const slow = createConnection(Number(port), hostname);
  const drained = vi.spyOn(Connection.prototype, "drained");
  const entered = vi.spyOn(EditQueue.prototype, "enter");
  slow.write(`sunion ${keys.join(" ")}\r\n`);
  await once(slow, "readable");
  entered.mockClear();

  const reply = (await dial(nodes[0]!)).ask(`sunion ${keys.slice(0, 3).join(" ")}`);
  await vi.waitFor(() => expect(entered).toHaveBeenCalled());
  expect(drained).toHaveBeenCalledOnce();
  expect(drained).not.toHaveResolved();
  slow.destroy();

  expect((await reply).slice(0, 4)).toBe("*3\r\n");
});

test("fields expire one by one, an export keeps their expiry, and the key goes with the last", async () => {
  const redis = await dial(nodes[2]!);
  await send(redis, ["hset", "fields", "a", "1", "b", "x".repeat(2_000), "c", "3"]);

  await redis.ask("hexpire fields 3600 fields 2 b c");
  await redis.ask("hpexpire fields 20 fields 1 a");

  await vi.waitFor(async () => expect(await cache.hash("fields").get("a")).toBeUndefined());
  expect([await redis.ask("hlen fields"), await redis.ask("ttl fields")]).toEqual([":2\r\n", ":-1\r\n"]);
  await cache.set("imported", parseLine(lineOf({ key: "k", value: await cache.get("fields") })).value);
  expect(await redis.ask("httl imported fields 2 a c")).toMatch(/^\*2\r\n:-2\r\n:3\d{3}\r\n$/);
  expect(await redis.ask("hsetnx fields a 4")).toBe(":1\r\n");
  await redis.ask("hpexpire fields 20 fields 3 a b c");
  await vi.waitFor(async () => expect(await redis.ask("exists fields")).toBe(":0\r\n"));
  await vi.waitFor(async () => expect(await redis.ask("keys fields")).toBe("*0\r\n"));
});

test("pops, expiry changes, MULTI and scripts on one large collection send only the difference", async () => {
  const connections = await Promise.all(nodes.map(dial));
  const members = names(5_000);
  await send(connections[0]!, ["sadd", "d:set", ...members], ["rpush", "d:list", ...members]);
  await send(connections[0]!, [
    "zadd",
    "d:sorted",
    ...members.flatMap((member, score) => [`${score}`, member]),
  ]);
  const decided = vi.spyOn(PaxosAcceptor.prototype, "decide");

  for (const [round, redis] of connections.entries()) {
    expect(await redis.ask("spop d:set")).toMatch(/^\$/);
    expect(await redis.ask(`eval "return redis.call('sadd', KEYS[1], ${round})" 1 d:set`)).toBe(":1\r\n");
    expect(await redis.ask(`expireat d:set ${4e9 + round}`)).toBe(":1\r\n");
    expect(await redis.ask("zpopmin d:sorted")).toContain(`m${round}\r`);
    expect(await redis.ask(`zadd d:sorted gt ch ${9_000 + round} m70`)).toBe(":1\r\n");
    await transact(redis, ["lpush d:list a b", "ltrim d:list 0 4998"]);
    expect(await redis.ask("rpop d:list")).toContain(`m${4_996 - 2 * round}\r`);
  }

  expect(
    await send(connections[1]!, ["scard", "d:set"], ["expiretime", "d:set"], ["zrevrank", "d:sorted", "m70"]),
  ).toBe(":5000\r\n:4000000002\r\n:0\r\n");
  const sizes = decided.mock.calls.map(([{ entry, patch }]) => entry.value!.length + (patch?.length ?? 0));
  expect(sizes.length).toBeGreaterThanOrEqual(3 * 21);
  expect(Math.max(...sizes)).toBeLessThan(200);
});

test("doctor reports a node only when the collections in use exceed its room for decoded ones", async () => {
  const node = await start({ memory: "16mb" });
  const client = node.cache({ timeout: 30_000 });
  const hashes = names(6).map((key) => client.hash(key));
  for (const hash of hashes) await hash.set("large", "x".repeat(500_000));
  const sample = () => new Map([[node.id, node.status()]]);
  const findingsWith = async (count: number) => {
    const before = sample();
    for (let read = 0; read < 30; read++) await hashes[read % count]!.get("small");
    return checkCollections(before, sample(), 1_000).map(({ what }) => what);
  };

  expect(await findingsWith(2)).toEqual([]);
  expect(await findingsWith(6)).toEqual([expect.stringContaining("exceed an eighth of its memory")]);
});
