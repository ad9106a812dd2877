// Tests Lua scripts on the Redis port: their limits, which of their writes take effect, and that scripting
// costs nothing until first use. The expected replies of other scripts are in `golden/redis-scripts.json` and
// `golden/redis-script-probes.json`, recorded from Redis 7.0.15
// (`test/support/redis-suite/record-replies.ts`).

import { readFileSync } from "node:fs";
import type { Worker } from "node:worker_threads";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { connect, type EmbeddedNode } from "../../../../src/index.ts";
import type { RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, dial, start, stopNodes } from "../../../support/redis-nodes.ts";
import { type ProbeResult, runProbes } from "../../../support/redis-suite/run-probes.ts";

const PROBES = JSON.parse(
  readFileSync(new URL("../../../support/fixtures/golden/redis-script-probes.json", import.meta.url), "utf8"),
) as Record<string, ProbeResult[]>;

afterEach(closeDialled);
afterAll(stopNodes);

describe("Scripts", () => {
  let node: EmbeddedNode;
  const threads: Worker[] = [];
  const seen = (thread: Worker): void => void threads.push(thread);

  beforeAll(async () => {
    process.on("worker", seen);
    node = await start();
  });
  afterAll(() => {
    process.off("worker", seen);
  });

  const evaluate = (redis: RawRedis, script: string, ...keys: string[]): Promise<string> =>
    redis.ask(`eval "${script}" ${keys.length} ${keys.join(" ")}`);

  test("have no thread before the first one, and one for all", async () => {
    const redis = await dial(node);
    await redis.ask("set a 1");
    await redis.ask("script exists 0000000000000000000000000000000000000000");
    expect(threads).toHaveLength(0);

    expect(await evaluate(redis, "return redis.call('get', KEYS[1])", "a")).toBe("$1\r\n1\r\n");
    expect(await evaluate(redis, "return 2")).toBe(":2\r\n");

    expect(threads).toHaveLength(1);
  });

  test.each([
    ["loops", "while true do end", "-ERR Script killed: it exceeded the limit of 50000000 steps"],
    [
      "loops and catches errors",
      "while true do pcall(function() while true do end end) end",
      "-ERR Script killed",
    ],
    [
      "tries a pattern in a billion ways",
      "return string.find(string.rep('a', 50000), string.rep('.-', 20) .. 'b')",
      "-ERR Script killed: it exceeded the limit of 1000 ms of processor time",
    ],
    ["fills its memory", "local s = 'x' while true do s = s .. s end", "-OOM"],
    ["returns more than fits", "local t = {} for i = 1, 2e6 do t[i] = i end return t", "-OOM"],
    [
      "unpacks tables nested without end",
      "return cmsgpack.unpack(string.rep(string.char(145), 100000))",
      "-ERR user_script:1: stack overflow",
    ],
    [
      "unpacks more fields than a call can return",
      "return struct.unpack(string.rep('b', 10000), string.rep('x', 10000))",
      "-ERR user_script:1: stack overflow",
    ],
    ["raises a table without a message", "error({})", "-ERR unknown error script:"],
    [
      "calls itself without end",
      "local function f() return 1 + f() end return f()",
      "-ERR user_script:1: stack overflow",
    ],
  ])("end when one %s, and the next one runs", async (_what, script, error) => {
    const [redis, other] = [await dial(node), await dial(node)];

    const reply = evaluate(redis, script);
    expect(await other.ask("set meanwhile 1")).toBe("+OK\r\n");

    expect((await reply).slice(0, error.length)).toBe(error);
    expect(await evaluate(other, "return 1")).toBe(":1\r\n");
  });

  test.each(Object.entries(PROBES))("answer as Redis does: %s", async (_group, expected) => {
    const scripts = expected.map(([script]) => script);

    expect(scripts.length).toBeGreaterThan(20);
    expect(await runProbes(node.redisAddress!, scripts)).toEqual(expected);
  });

  test("limit a rate by a time in milliseconds that they store with %d", async () => {
    const redis = await dial(node);
    // A GCRA rate limiter that allows a burst of five calls, and then one call per hour.
    const limiter = `local now, interval = 1798289206000, 3600000
      local due = math.max(now, tonumber(redis.call('get', KEYS[1])) or 0) + interval
      if due - now > 5 * interval then return 0 end
      redis.call('set', KEYS[1], string.format('%d', due)) return 1`;

    const replies = [];
    for (let call = 0; call < 50; call++) replies.push(await evaluate(redis, limiter, "limiter"));

    expect(replies.filter((reply) => reply === ":1\r\n")).toHaveLength(5);
  });

  test("keep a key whose ttl of 30 days they print with %d", async () => {
    const redis = await dial(node);
    await redis.ask("set month 1");

    await evaluate(redis, "redis.call('pexpire', KEYS[1], string.format('%d', 30 * 86400000))", "month");

    expect(Number((await redis.ask("pttl month")).slice(1))).toBeGreaterThan(29 * 86_400_000);
  });

  test.each([
    ["'BLPOP', 'k', 1", "Unknown Redis command called from script: 'BLPOP'"],
    ["'object', 'nothing', 'k'", "Unknown Redis command called from script: 'object nothing'"],
    ["'a' .. string.char(13, 10) .. '+b'", "Unknown Redis command called from script: 'a  +b'"],
    ["string.rep('x', 1000)", `Unknown Redis command called from script: '${"x".repeat(128)}'`],
    ["'flushdb'", "This Redis command is not allowed from script: 'flushdb'"],
  ])("name the command that they cannot call: %s", async (args, error) => {
    const redis = await dial(node);

    expect(await evaluate(redis, `return redis.pcall(${args})`)).toBe(`-ERR ${error}\r\n`);
    expect(await evaluate(redis, `return redis.call(${args})`)).toContain(`-ERR ${error} script: `);
  });

  test("end at SCRIPT KILL", async () => {
    const [redis, other] = [await dial(node), await dial(node)];
    expect(await other.ask("script kill")).toMatch(/^-NOTBUSY/);

    const reply = evaluate(redis, "return string.find(string.rep('a', 50000), string.rep('.-', 20) .. 'b')");
    while ((await other.ask("script kill")) !== "+OK\r\n");

    expect(await reply).toBe("-ERR Script killed by user with SCRIPT KILL.\r\n");
  });

  test("return a map that contains itself down to a bound", async () => {
    const redis = await dial(node);

    const reply = await evaluate(redis, "local t = {} t.map = {self = t} return t");

    expect(reply).toMatch(/^(\*2\r\n\$4\r\nself\r\n)+-ERR reached lua stack limit\r\n$/);
  });

  test("write nothing when they fail half-way", async () => {
    const redis = await dial(node);
    await redis.ask("set half before");

    const reply = await evaluate(redis, "redis.call('set', KEYS[1], 'after') error('stop')", "half");

    expect(reply).toMatch(/^-ERR user_script:1: stop/);
    expect(await redis.ask("get half")).toBe("$6\r\nbefore\r\n");
  });

  test("write several keys at once", async () => {
    const redis = await dial(node);

    const script = "redis.call('set', KEYS[1], 1) redis.call('set', KEYS[2], 1)";

    expect(await evaluate(redis, script, "one", "two")).toBe("$-1\r\n");
    expect(await redis.ask("exists one two")).toBe(":2\r\n");
  });

  test("find keys by themselves, up to a bound", async () => {
    const redis = await dial(node);
    await redis.ask("mset found:1 found:2 found:2 yes");
    const chain = "return redis.call('get', redis.call('get', 'found:1'))";
    const endless = "for i = 1, 1000 do if redis.call('get', 'k' .. i) then return i end end return 0";

    expect(await evaluate(redis, chain)).toBe("$3\r\nyes\r\n");
    expect(await evaluate(redis, endless)).toBe(":0\r\n");
  });

  test("count right while the SDK counts the same key", async () => {
    const redis = await Promise.all(Array.from({ length: 8 }, () => dial(node)));
    await using cache = await connect(node.url);
    const script = "return redis.call('set', KEYS[1], redis.call('get', KEYS[1]) + 1)";
    await cache.set("count", 0);

    await Promise.all([
      ...redis.map(async (one) => {
        for (let times = 0; times < 20; times++) expect(await evaluate(one, script, "count")).toBe("+OK\r\n");
      }),
      ...Array.from({ length: 20 }, () => cache.increment("count")),
    ]);

    expect(await redis[0]!.ask("get count")).toBe("$3\r\n180\r\n");
  });

  test("get a new math.random value in each EVAL, and can pass 7,900 keys to redis.call", async () => {
    const redis = await dial(node);
    const random = "return tostring(math.random())";
    const many =
      "local keys = {} for i = 1, 7900 do keys[i] = 'none' end return redis.call('exists', unpack(keys))";

    expect(await evaluate(redis, random)).not.toBe(await evaluate(redis, random));
    expect(await evaluate(redis, many)).toBe(":0\r\n");
  });

  test("are known by their SHA-1 until they are flushed", async () => {
    const redis = await dial(node);
    const sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

    expect(await redis.ask('script load "return 1"')).toBe(`$40\r\n${sha}\r\n`);
    expect(await redis.ask(`evalsha ${sha.toUpperCase()} 0`)).toBe(":1\r\n");
    expect(await redis.ask("script flush")).toBe("+OK\r\n");
    expect(await redis.ask(`evalsha ${sha} 0`)).toBe("-NOSCRIPT No matching script. Please use EVAL.\r\n");
  });
});
