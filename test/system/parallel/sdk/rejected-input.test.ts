// Wrong input to the SDK and the Redis port gets an error that names the cause, and changes nothing.

import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { type Cache, connect, type EmbeddedNode, type Transaction } from "../../../../src/index.ts";
import { closeDialled, dial, start, stopNodes } from "../../../support/redis-nodes.ts";

let node: EmbeddedNode;
let cache: Cache;

beforeAll(async () => {
  node = await start();
  cache = await connect(node.url);
  const redis = await dial(node);
  for (const line of [
    "hset h top 9223372036854775807 text x",
    "rpush l a",
    "sadd s a",
    "zadd z inf a",
    "set t x",
  ])
    await redis.ask(line);
});
afterEach(closeDialled);
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

const names = (length: number): string[] => Array.from({ length }, (_, index) => `n${index}`);

test.each([
  [{ near: "yes" }, "near"],
  [{ near: { ttl: 1 } }, "near"],
  [{ near: { memory: "lots" } }, "near.memory"],
  [{ near: { staleFor: 0 } }, "near.staleFor"],
  [{ ttl: "soon" }, "ttl"],
  [{ tls: "yes" }, "tls"],
  [{ waitUntil: true }, "waitUntil"],
])("connect rejects %j and names the option %s", async (options, option) => {
  await expect(connect(node.url, options as never)).rejects.toMatchObject({
    code: "ERR_INVALID_OPTION",
    details: { option },
  });
});

test.each<[string, string, () => unknown]>([
  ["setMany", "expires", () => cache.setMany([{ key: "k", value: 1, expires: 1 } as never])],
  ["view", "prefix", () => cache.view("")],
  ["subscribe", "onGap", () => cache.subscribe("news", { onGap: 1 as never })],
  ["hash.set", "fields", () => cache.hash("k").set(1 as never)],
  ["sortedSet.range", "stop", () => cache.sortedSet("k").range(0, 0.5)],
  ["sortedSet.rangeByScore", "limit", () => cache.sortedSet("k").rangeByScore(0, 1, { limit: -1 })],
  ["set", "pinned", () => cache.set("k", 1, { pinned: "yes" as never })],
  ["set", "tags[1]", () => cache.set("k", 1, { tags: ["a", ""] })],
  ["set", "tags", () => cache.set("k", 1, { tags: names(1_025) })],
  ["getOrSet", "waitUntil", () => cache.getOrSet("k", () => 1, { waitUntil: 1 as never })],
  ["getOrSet", "onError", () => cache.getOrSet("k", () => 1, { onError: 1 as never })],
])("%s rejects a wrong %s with ERR_INVALID_ARGUMENT", async (_, argument, call) => {
  await expect(async () => call()).rejects.toMatchObject({
    code: "ERR_INVALID_ARGUMENT",
    message: expect.stringContaining(argument),
  });
  expect(await cache.has("k")).toBe(false);
});

test.each<[string, string, (tx: Transaction) => Promise<unknown>]>([
  ["ERR_INVALID_ARGUMENT", "too many keys", (tx) => Promise.all(names(200).map((key) => tx.get(key)))],
  ["ERR_NOT_A_NUMBER", "an increment of text", (tx) => tx.increment("t")],
  [
    "ERR_TOO_LARGE",
    "10 MB of values",
    (tx) => Promise.all(names(2).map((key) => tx.set(key, new Uint8Array(5e6)))),
  ],
])("transaction rejects with %s and writes nothing after %s", async (code, _, run) => {
  const committed = cache.transaction((tx) => tx.set("k", 1).then(() => run(tx)));

  await expect(committed).rejects.toMatchObject({ code });
  expect(await cache.has("k")).toBe(false);
});

test("tx.set rejects after its transaction has ended", async () => {
  const ended = await cache.transaction((tx) => tx);

  await expect(ended.set("k", 1)).rejects.toThrow("already ended");
});

test.each([
  ...[
    "spop s 1 2",
    "lpos l a first 1",
    "zmpop 1 z min count",
    "srandmember s 1 2",
    "hrandfield h 1 withscores",
    "zadd z 1 a 2",
    "zrank z a scores",
    "zpopmin z 1 2",
    "bitcount t 0",
    "bitcount t 0 1 bit 1",
    "lcs t t fast",
    "auth a b c",
    "command list all",
    "memory usage t samples -1",
    "scan 0 sort up",
    "client tracking on always",
  ].map((line) => [line, "syntax error"]),
  ["hincrby h top 1", "would overflow"],
  ["hincrbyfloat h top inf", "NaN or Infinity"],
  ["hincrbyfloat h text 1", "not a float"],
  ["incrbyfloat t 1", "not a valid float"],
  ["lindex l first", "not an integer"],
  ["lset l 5 a", "index out of range"],
  ["srandmember s -999999999", "out of range"],
  ["hscan h start", "invalid cursor"],
  ["zadd z incr 1 a 2 b", "single increment-element pair"],
  ["zincrby z -inf a", "not a number"],
  ["lcs t h", "must contain string values"],
  ["hello 2 fast", "HELLO option 'fast'"],
  ["client setinfo colour red", "Unrecognized option 'colour'"],
  ["client kill 127.0.0.1:1", "No such client"],
  ["client tracking on bcast prefix a prefix ab", "overlaps"],
  ["command getkeys nothing a", "Invalid command"],
  ["command getkeys get a b", "Invalid number of arguments"],
  ["config set maxmemory 1", "startup options"],
  ["config set slowlog-max-len 99999999", "must be from 0"],
  ["config set notify-keyspace-events Q", "Invalid event class"],
])("the Redis port answers `%s` with the error: %s", async (line, text) => {
  const redis = await dial(node);

  const reply = await redis.ask(line);

  expect(reply).toMatch(/^-ERR /);
  expect(reply).toContain(text);
  expect(await redis.ask("ping")).toBe("+PONG\r\n");
});
