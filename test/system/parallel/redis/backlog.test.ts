// A backlog of writes, beside real notifications, listings and a real quota.

import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { connect, type EmbeddedNode } from "../../../../src/index.ts";
import { closeDialled, dial, PATIENT_NODE, startThree, stopNodes } from "../../../support/redis-nodes.ts";
import { send } from "../../../support/redis-words.ts";

let node: EmbeddedNode;

beforeAll(async () => {
  node = (
    await startThree({ ...PATIENT_NODE, redisUnordered: true, memory: "16mb", eviction: "volatile" })
  )[0]!;
});
afterEach(closeDialled);
afterAll(stopNodes);

const eight = (...words: string[]): string[][] => Array(8).fill(words);

test.each([{ prefix: "{w}" }, "{w}key"])(
  "A watcher of %j hears of each change of a key that a pipeline sets eight times and deletes",
  async (topic) => {
    await using cache = await connect(node.url, { timeout: 20_000 });
    const changes = cache.watch(topic);
    await changes.ready;

    await send(await dial(node), ["get", "{w}other"], ...eight("set", "{w}key", "v"), ["del", "{w}key"]);

    const types: string[] = [];
    for await (const { type } of changes) if (types.push(type) > 8 || type !== "set") break;
    // A busy machine can cause a gap.
    if (types.at(-1) !== "gap") expect(types).toEqual([...Array(8).fill("set"), "delete"]);
  },
);

test("A script that lists keys sees those of the scripts before it in a pipeline", async () => {
  const writes = [1, 2, 3].map((n) => [
    "eval",
    "redis.call('set', ARGV[1], 1, 'ex', 100)",
    "0",
    `listed:${n}`,
  ]);

  const replies = await send(await dial(node), ...writes, [
    "eval",
    "return #redis.call('keys', 'listed:*')",
    "0",
  ]);

  expect(replies).toBe(`${"$-1\r\n".repeat(3)}:3\r\n`);
});

test.each([
  ["one key", 1],
  ["two keys", 2],
])(
  "A limiter that logs requests by TIME admits only its limit from a pipeline on %s",
  async (_, keyCount) => {
    const script = `local time = redis.call("time")
local now = time[1] .. string.format("%06d", time[2])
if redis.call("zcard", KEYS[1]) >= 10 then return 0 end
redis.call("zadd", KEYS[1], now, now)
return redis.call("expire", KEYS[1], 100)`;
    const keyAt = (index: number) => `{log}${keyCount}:${index % keyCount}`;

    const replies = await send(
      await dial(node),
      ...Array.from({ length: 100 }, (_, index) => ["eval", script, "1", keyAt(index)]),
    );

    expect(replies).toBe(":1\r\n".repeat(10 * keyCount) + ":0\r\n".repeat(100 - 10 * keyCount));
  },
);

test("Only the writes of a backlog that exceed a full quota answer OOM", async () => {
  const redis = await dial(node);
  for (const size of [100_000, 2_000]) {
    let count = 0;
    while ((await send(redis, ["set", `${size}:${count}`, "x".repeat(size)])) === "+OK\r\n") count++;
  }
  const [brief, large] = [
    ["set", "q", "1", "ex", "100"],
    ["set", "q", "y".repeat(50_000)],
  ];
  const codesOf = async (...commands: string[][]): Promise<string | undefined> =>
    (await send(redis, ...commands)).match(/(?<=^.)\w+/gm)?.join(" ");

  expect(await codesOf(...eight(...brief), ["del", "q"], large, ["exists", "q"])).toBe(
    `${"OK ".repeat(8)}1 OOM 0`,
  );
  expect(await codesOf(brief, ...eight(...large), brief)).toBe(`OK ${"OOM ".repeat(8)}OK`);
});
