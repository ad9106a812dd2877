// A transaction or script that meets a limit that Redis lacks commits nothing.

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { encode, type RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, dial, start, startThree, stopNodes } from "../../../support/redis-nodes.ts";

type Command = readonly string[];

const VALUE_BYTES_MAX = 100_000;
const NEARLY_FULL = "x".repeat(VALUE_BYTES_MAX - 1_000);
const MORE = "y".repeat(2_000);

let redis: RawRedis;

beforeAll(async () => {
  redis = await dial((await startThree({ valueBytesMax: VALUE_BYTES_MAX }))[0]!);
  await send(["set", "text", NEARLY_FULL], ["sadd", "set", "member"]);
});

afterAll(async () => {
  closeDialled();
  await stopNodes();
});

function send(...commands: readonly Command[]): Promise<string[]> {
  return sendTo(redis, ...commands);
}

/** Sends the commands in one pipeline, and returns their replies. */
async function sendTo(connection: RawRedis, ...commands: readonly Command[]): Promise<string[]> {
  for (const words of commands) connection.write(encode(words.map((word) => Buffer.from(word))));
  const replies: string[] = [];
  for (const _ of commands) replies.push(await connection.reply());
  return replies;
}

const SET_AND_PCALL = "redis.call('set', 'entry', 1) redis.pcall(unpack(ARGV)) return 1";

describe.each<[string, Command]>([
  ["a string's size", ["append", "text", MORE]],
  ["a string's offset", ["setrange", "text", "200000", "x"]],
  ["a bit's offset", ["setbit", "text", "8000000", "1"]],
  ["a key's length", ["set", "k".repeat(70_000), "1"]],
  ["a reserved key", ["set", "\0db:01:key", "1"]],
  ["a pattern's length", ["sscan", "set", "0", "match", MORE]],
  ["a listing's pattern", ["keys", MORE]],
  ["a channel's length", ["publish", MORE, "changed"]],
  ["a count of members", ["srandmember", "set", "-300000"]],
  ["the input of LCS", ["lcs", "text", "text"]],
])("At the limit of %s", (_limit, command) => {
  test("EXEC commits nothing", async () => {
    const replies = await send(["multi"], command, ["set", "entry", "1"], ["exec"], ["exists", "entry"]);

    expect(replies.slice(-2)).toEqual([expect.stringMatching(/^-EXECABORT /), ":0\r\n"]);
  });

  test("a script commits nothing, although it catches the error", async () => {
    const replies = await send(["eval", SET_AND_PCALL, "0", ...command], ["exists", "entry"]);

    expect(replies).toEqual([expect.stringMatching(/^-ERR .*the script wrote nothing/), ":0\r\n"]);
  });
});

test.each([
  ["steps", "while true do end"],
  ["memory", "pcall(string.rep, 'x', 2^27) return 1"],
  ["value size", "redis.pcall('set', 'big', string.rep('x', 200000)) return 1"],
  ["message size", "redis.pcall('publish', 'channel', string.rep('x', 200000)) return 1"],
  ["returned values", "local t = {} for i = 0, 1000000 do t[i + 1] = i end return t"],
  [
    "members",
    "local t = {} for i = 1, 5000 do t[i] = i end for i = 1, 60 do redis.pcall('rpush', 'list', unpack(t)) end",
  ],
])("EXEC commits nothing when its script exceeds the limit on %s", async (_limit, script) => {
  const replies = await send(["multi"], ["set", "entry", "1"], ["eval", script, "0"], ["exec"]);

  expect(replies.at(-1)).toMatch(/^-EXECABORT /);
  expect(await send(["exists", "entry"])).toEqual([":0\r\n"]);
});

describe("A script that deletes a group of keys", () => {
  const ENTRIES = Array.from({ length: 150 }, (_, index) => `flushed:${index}`);
  const FLUSH = "for _, key in ipairs(redis.call('smembers', 'tag')) do redis.call('del', key) end";
  const flushAnd = (rest: string): Command => ["eval", `${FLUSH} redis.call('del', 'tag') ${rest}`, "0"];
  const PUSH: Command = ["rpush", "log", MORE];
  const fillGroup = (): Promise<string[]> =>
    send(["mset", ...ENTRIES.flatMap((key) => [key, "1"])], ["sadd", "tag", ...ENTRIES]);

  beforeAll(() => send(["rpush", "log", NEARLY_FULL]));

  test.each<[string, readonly Command[]]>([
    ["a collection that it changes", [flushAnd("redis.call('rpush', 'log', string.rep('y', 2000))")]],
    ["a collection that its transaction changes", [["multi"], PUSH, flushAnd(""), ["exec"]]],
    ["its values together", [flushAnd("for i = 1, 3 do redis.call('set', i, string.rep('x', 90000)) end")]],
  ])("deletes none at the size limit of %s", async (_limit, commands) => {
    await fillGroup();

    const replies = await send(...commands, ["exists", "tag", ...ENTRIES]);

    expect(replies.slice(-2)).toEqual([expect.stringMatching(/^-.* allowed(: .* keys)?\r\n$/), ":151\r\n"]);
  });

  test("commits when a collection stays just below its limit", async () => {
    await fillGroup();
    const rest = "redis.call('rpush', 'log', string.rep('y', 2000)) redis.call('lpop', 'log') return 1";

    expect(await send(flushAnd(rest), ["exists", "tag", ...ENTRIES])).toEqual([":1\r\n", ":0\r\n"]);
  });

  test("commits a value without a TTL when their quota is full", async () => {
    const full = await dial(await start({ name: "full", memory: "16mb", eviction: "volatile" }));
    await sendTo(full, ...ENTRIES.map((key) => ["set", key, "1", "ex", "600"]));
    for (let index = 0, size = 500_000; size > 1_000; index++)
      if ((await sendTo(full, ["set", `kept:${index}`, "x".repeat(size)]))[0]!.startsWith("-OOM")) size >>= 1;
    const script = "redis.call('del', unpack(ARGV)) return redis.call('set', 'last', string.rep('x', 9000))";

    const replies = await sendTo(full, ["eval", script, "0", ...ENTRIES], ["exists", "last", ...ENTRIES]);

    expect(replies).toEqual(["+OK\r\n", ":1\r\n"]);
  });
});

test("EXEC commits the other commands when one fails as it would in Redis", async () => {
  const failing = [
    ["incr", "set"],
    ["setrange", "text", "99999999999", "x"],
    ["eval", "error('no')", "0"],
  ];

  const replies = await send(["multi"], ...failing, ["set", "kept", "1"], ["exec"], ["exists", "kept"]);

  expect(replies.slice(-2)).toEqual([expect.stringMatching(/^\*4\r\n(-.*\r\n){3}\+OK/), ":1\r\n"]);
});

test("A script stores 1,000 keys", async () => {
  const script = "for i = 1, 1000 do redis.call('set', 'many' .. i, i) end return 1";

  expect(await send(["eval", script, "0"], ["exists", "many1", "many1000"])).toEqual([":1\r\n", ":2\r\n"]);
});
