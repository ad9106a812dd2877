// A transaction or script that meets a limit that Redis lacks commits nothing.

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { encode, type RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, dial, startThree, stopNodes } from "../../../support/redis-nodes.ts";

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

/** Sends the commands in one pipeline, and returns their replies. */
async function send(...commands: readonly Command[]): Promise<string[]> {
  for (const words of commands) redis.write(encode(words.map((word) => Buffer.from(word))));
  const replies: string[] = [];
  for (const _ of commands) replies.push(await redis.reply());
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
  [
    "members",
    "local t = {} for i = 1, 5000 do t[i] = i end for i = 1, 60 do redis.pcall('rpush', 'list', unpack(t)) end",
  ],
])("EXEC commits nothing when its script exceeds the limit on %s", async (_limit, script) => {
  const replies = await send(["multi"], ["set", "entry", "1"], ["eval", script, "0"], ["exec"]);

  expect(replies.at(-1)).toMatch(/^-EXECABORT /);
  expect(await send(["exists", "entry"])).toEqual([":0\r\n"]);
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
