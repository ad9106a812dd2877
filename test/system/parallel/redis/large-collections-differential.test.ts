// Runs random transactions and scripts on large collections, on three nodes and on a real server, and expects
// the same replies. Set SEED and PROGRAMS for different or longer runs.

import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { findRedis } from "../../../../src/benchmarks/peers/find-redis-server.ts";
import { type Servers, startRedisServers } from "../../../../src/benchmarks/peers/start-servers.ts";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { CoreKeyspace } from "../../../../src/redis/keyspace/keyspace.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import {
  closeDialled,
  closedLater,
  dial,
  PATIENT_NODE,
  startThree,
  stopNodes,
} from "../../../support/redis-nodes.ts";
import { bulkStrings, send } from "../../../support/redis-words.ts";

const SIZE = 3_000;
const memberAt = (index: number): string => `member-${String(index).padStart(4, "0")}-${"x".repeat(20)}`;
const MEMBERS = Array.from({ length: SIZE }, (_, index) => memberAt(index));
/** Each key is named after its kind. Every four members of a sorted set share a score. */
const FILLS: Readonly<Record<string, readonly string[]>> = {
  h: ["hset", ...MEMBERS.flatMap((member, index) => [member, String(index)])],
  s: ["sadd", ...MEMBERS],
  z: ["zadd", ...MEMBERS.flatMap((member, index) => [String(index >> 2), member])],
  l: ["rpush", ...MEMBERS],
};
const READS: Readonly<Record<string, string>> = {
  h: "hgetall <k>",
  s: "smembers <k>",
  z: "zrange <k> 0 -1 withscores",
  l: "lrange <k> 0 -1",
};

/** Commands that need only some members. `<name>` stands for a word that `wordOf` draws. */
const PARTIAL = `
hset <h> <m> <n> <m> <n>|hsetnx <h> <m> <n>|hget <h> <m>|hmget <h> <m> <m>|hdel <h> <m> <m>|hlen <h>|hexists <h> <m>
hincrby <h> <m> <n>|hincrbyfloat <h> <m> 0.5|hstrlen <h> <m>|sadd <s> <m> <m>|srem <s> <m> <m>|scard <s>
sismember <s> <m>|smismember <s> <m> <m>|smove <s> <s> <m>|smove <s> <z> <m>|zadd <z> <score> <m> <score> <m>
zadd <z> <flag> ch <score> <m>|zincrby <z> <n> <m>|zrem <z> <m> <m>|zscore <z> <m>|zcard <z>|zrank <z> <m>
zrevrank <z> <m>|zcount <z> <bound> <bound>|zrange <z> <low> <low> withscores|zrange <z> <high> <high>
zrevrange <z> <low> <low>|zrangebyscore <z> <bound> <bound> limit <low> <n>|zrangebyscore <z> -inf <n> withscores
zrevrangebyscore <z> <bound> <bound> limit <low> <n>|zremrangebyscore <z> -inf <n>|zremrangebyrank <z> <low> <low>
zremrangebyrank <z> <high> <high>|zpopmin <z>|zpopmax <z> <n>|zmpop 2 <z> <z> min count 2|lpush <l> <m> <m>
rpush <l> <m>|rpushx <l> <m>|lpop <l>|rpop <l> <n>|llen <l>|lrange <l> <low> <low>|lrange <l> <high> <high>
lindex <l> <score>|lset <l> <low> <m>|lset <l> <high> <m>|ltrim <l> <low> <high>|lmove l1 l2 <side> <side>
rpoplpush l2 l1|type <any>|exists <any>|expireat <any> 400000000<low>|expireat <any> 400000000<low> gt
persist <any>|expiretime <any>|sadd <any> <m>|zscore <any> <m>|set marker <n>|set marker <n>|get marker`;
/** Commands that need a whole collection, or replace one. */
const WHOLE = `
zrange <z> 0 -1|zrange <z> 1400 1402|lrange <l> 0 -1|lrem <l> 1 <m>|linsert <l> before <m> <m>|lmove <l> <l> left right
rename <z> <z>|copy <l> <l> replace|del <any>|sintercard 2 <s> <s>|ltrim <l> 5 1|zremrangebyscore <z> 3 +inf|get <any>
zpopmin <z> 2990|lpop <l> 2995|zadd <z> nan <m>`;

/** Runs the commands in ARGV, each of which follows the number of its words. */
const SCRIPT = `local replies, at = {}, 1
while at <= #ARGV do
  local reply = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
  replies[#replies + 1] = type(reply) == "table" and reply.err and "error" or reply
  at = at + ARGV[at] + 1
end
return replies`;

const KEYS = Object.keys(FILLS).flatMap((kind) => [`${kind}1`, `${kind}2`]);
const templatesOf = (text: string): string[] => text.trim().split(/[|\n]/);

function wordOf(name: string, chance: Prng): string {
  if (name in FILLS) return `${name}${1 + chance.below(2)}`;
  const nearEnd = (count: number): number => (chance.chance(0.5) ? chance.below(8) : count - chance.below(8));
  const words: Record<string, () => string | number> = {
    any: () => chance.pick(KEYS)!,
    m: () =>
      chance.chance(0.2) ? `new${chance.below(4)}` : memberAt(nearEnd(SIZE - 1) + chance.below(2) * 40),
    n: () => chance.below(4),
    low: () => chance.below(8),
    high: () => -1 - chance.below(8),
    score: () => nearEnd(SIZE / 4),
    bound: () => chance.pick(["-inf", "+inf", `(${nearEnd(SIZE / 4)}`, nearEnd(SIZE / 4)])!,
    flag: () => chance.pick(["nx", "xx", "gt", "lt"])!,
    side: () => chance.pick(["left", "right"])!,
  };
  return String(words[name]!());
}

/** The commands of a program mostly share a kind of collection, so that they see each other's changes. */
function programOf(templates: readonly string[], chance: Prng): string[][] {
  const kind = `<${chance.pick(Object.keys(FILLS))}>`;
  const related = templates.filter((template) => template.includes(kind));
  const commands = Array.from({ length: 1 + chance.below(10) }, () =>
    chance
      .pick(chance.chance(0.75) ? related : templates)!
      .replace(/<(\w+)>/g, (_, name: string) => wordOf(name, chance))
      .split(" "),
  );
  const evalOf = (some: readonly string[][]): string[] => {
    const declared = chance.chance(0.5) ? KEYS : [];
    const words = some.flatMap((command) => [String(command.length), ...command]);
    return ["eval", SCRIPT, String(declared.length), ...declared, ...words];
  };
  const mixed = [
    commands[0]!,
    evalOf(commands.slice(1, 4)),
    evalOf(commands.slice(4, 6)),
    ...commands.slice(6),
  ];
  return chance.pick([
    commands,
    [evalOf(commands)],
    [["multi"], ...commands, ["exec"]],
    [["watch", chance.pick(KEYS)!], ["multi"], ...mixed, ["exec"]],
  ])!;
}

describe.skipIf(findRedis() === undefined)("Transactions and scripts on large collections", () => {
  let nodes: readonly EmbeddedNode[];
  let real: Servers;

  beforeAll(async () => {
    // One of the nodes has no copy of a key.
    [nodes, real] = await Promise.all([startThree({ ...PATIENT_NODE, replicas: 2 }), startRedisServers(1)]);
  });
  afterEach(() => {
    closeDialled();
    vi.restoreAllMocks();
  });
  afterAll(async () => {
    await Promise.all([stopNodes(), real.stop()]);
  });

  /** Runs programs in rounds on new collections. `watch` runs before a round, and its result after it. */
  async function compare(templates: readonly string[], watch?: () => () => void): Promise<void> {
    const ours = await Promise.all(nodes.map((node) => dial(node)));
    const theirs = closedLater(await RawRedis.open(real.addresses[0]!));
    const chance = new Prng(Number(process.env.SEED ?? 1));
    const onBoth = (program: readonly (readonly string[])[]): Promise<string[]> =>
      Promise.all([chance.pick(ours)!, theirs].map((redis) => send(redis, ...program)));
    for (let left = Number(process.env.PROGRAMS ?? 150); left > 0; left -= 30) {
      await onBoth([["del", "marker", ...KEYS], ...KEYS.map((key) => FILLS[key[0]!]!.toSpliced(1, 0, key))]);
      const check = watch?.();
      for (let count = 0; count < 30; count++) {
        const program = programOf(templates, chance);
        const [got, expected] = await onBoth(program);
        expect(got, program.map((words) => words.join(" ").replace(SCRIPT, "")).join("\n")).toBe(expected);
      }
      check?.();
      for (const key of KEYS) {
        const contents = await onBoth([READS[key[0]!]!.replace("<k>", key).split(" "), ["expiretime", key]]);
        const isOrdered = key[0] === "z" || key[0] === "l";
        const [got, expected] = contents.map((text) => (isOrdered ? text : bulkStrings(text).sort().join()));
        expect(got, key).toBe(expected);
      }
    }
  }

  test("give the replies of a real server without reading a whole collection when they name few members", async () => {
    await compare(templatesOf(PARTIAL), () => {
      const read = vi.spyOn(CoreKeyspace.prototype, "get");
      return () => {
        const whole = read.mock.calls.filter(([key, want]) => KEYS.includes(key) && want === "entry");
        expect(whole.map(([key]) => key)).toEqual([]);
        read.mockRestore();
      };
    });
  });

  test("give the replies of a real server when some commands need whole collections", async () => {
    await compare(templatesOf(PARTIAL + WHOLE + WHOLE));
  });
});
