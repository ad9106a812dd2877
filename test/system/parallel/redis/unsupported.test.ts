// What real clients notice when they ask for an unsupported feature: database 16.
// A client must neither continue in the wrong database nor wait without an error.

import { Redis as IoRedis5 } from "ioredis5";
import { Redis as IoRedis6 } from "ioredis6";
import { createClient as createClient5 } from "redis5";
import { createClient as createClient6 } from "redis6";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { closeDialled, dial, start, stopNodes } from "../../../support/redis-nodes.ts";

const IOREDIS = [
  ["ioredis 5", IoRedis5 as unknown as typeof IoRedis6],
  ["ioredis 6", IoRedis6],
] as const;
const NODE_REDIS = [
  ["node-redis 5", createClient5 as unknown as typeof createClient6],
  ["node-redis 6", createClient6],
] as const;

let node: EmbeddedNode;
let host: string;
let port: number;
const undo: (() => unknown)[] = [];

beforeAll(async () => {
  node = await start();
  const [name = "", number] = node.redisAddress!.split(":");
  host = name;
  port = Number(number);
});
afterEach(async () => {
  for (const step of undo.splice(0)) await step();
  closeDialled();
});
afterAll(stopNodes);

describe("A client that asks for database 16", () => {
  test.each(IOREDIS)("reads and writes nothing with %s", async (_name, Redis) => {
    await node.cache().set("kept", "v");
    const client = new Redis({ host, port, db: 16 });
    undo.push(() => client.disconnect());
    client.on("error", () => {});

    for (const call of [
      () => client.flushdb(),
      () => client.get("kept"),
      () => client.set("kept", "other"),
      () => client.mget("kept"),
      () => client.keys("*"),
      () => client.dbsize(),
      () => client.object("ENCODING", "kept"),
      () => client.multi().set("kept", "other").exec(),
    ])
      await expect(call()).rejects.toThrow(/DB index is out of range|EXECABORT/);

    expect(await node.cache().get("kept")).toBe("v");
    await client.select(0);
    expect(await client.get("kept")).toBe("v");
  });

  test.each(NODE_REDIS)("is told so with %s as it connects", async (_name, createClient) => {
    const client = createClient({ socket: { host, port, reconnectStrategy: false }, database: 16 });
    undo.push(() => client.isOpen && client.destroy());
    client.on("error", () => {});

    await expect(client.connect()).rejects.toThrow(/DB index is out of range/);
  });

  test("runs no transaction that selects it, and is in database 0 again after RESET", async () => {
    const redis = await dial(node);

    for (const line of ["multi", "select 16", "set moved 1"]) await redis.ask(line);
    expect(await redis.ask("exec")).toMatch(/^-EXECABORT/);
    expect(await redis.ask("exists moved")).toBe(":0\r\n");
    await redis.ask("select 70");
    expect(await redis.ask("client info")).toMatch(/ db=70 /);
    expect(await redis.ask("exists moved")).toMatch(/^-ERR DB index is out of range/);
    await redis.ask("reset");
    expect(await redis.ask("exists moved")).toBe(":0\r\n");
  });
});
