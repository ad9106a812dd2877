// @module-tag soak

import { afterAll, afterEach, expect, test } from "vitest";
import { encode } from "../../support/raw-redis.ts";
import { closeDialled, dial, start, stopNodes } from "../../support/redis-nodes.ts";

afterEach(closeDialled);
afterAll(stopNodes);

test("Redis servers fetch no more large values from another node at a time than the link between them carries", async () => {
  const closed: unknown[] = [];
  const none = () => {};
  const debug = (facts: object, text: string) => {
    if (text === "link closed") closed.push(facts);
  };
  const options = { replicas: 1, memory: "512mb", logger: { error: none, warn: none, info: none, debug } };
  const first = await start({ name: "one", ...options });
  await start({ name: "two", join: first.url.replace("ringhold://", ""), ...options });
  const redis = await dial(first);
  const keys = Array.from({ length: 80 }, (_, index) => `large:${index}`);
  const value = Buffer.alloc(2 * 1024 * 1024, "x");
  for (const key of keys) {
    redis.write(encode([Buffer.from("SET"), Buffer.from(key), value]));
    expect(await redis.reply()).toBe("+OK\r\n");
  }

  // 80 MiB of these values come from the other node, but the connection to it buffers only 64 MiB.
  redis.write(keys.map((key) => `STRLEN ${key}\r\n`).join(""));
  const lengths = [];
  for (const _ of keys) lengths.push(await redis.reply());

  expect(new Set(lengths)).toEqual(new Set([":2097152\r\n"]));
  expect(closed).toEqual([]);
});

test("A Redis server takes more keys in one request than a node has operations under way", async () => {
  const redis = await dial(await start());
  const keys = Array.from({ length: 60_000 }, (_, index) => Buffer.from(`many:${index}`));
  const value = Buffer.from("v");
  redis.write(encode([Buffer.from("MSET"), ...keys.flatMap((key) => [key, value])]));
  expect(await redis.reply()).toBe("+OK\r\n");
  redis.write(encode([Buffer.from("EXISTS"), ...keys, ...keys]));
  expect(await redis.reply()).toBe(":120000\r\n");
  redis.write(encode([Buffer.from("UNLINK"), ...keys]));
  expect(await redis.reply()).toBe(":60000\r\n");
  redis.write("*1048577\r\n");
  expect(await redis.reply()).toBe("-ERR Protocol error: invalid multibulk length\r\n");
});
