// Generates random collection commands, and compares the replies of two servers. The commands
// use a few keys and members, so that they meet ties, wrong types, empty results and invalid arguments.
// They run in three databases, and on short and long keys.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { encode, type RawRedis } from "../raw-redis.ts";
import { replyEnd } from "./reply-end.ts";

/** Command templates. `<name>` stands for one word from `WORDS[name]`, and `<name>*` for up to two. */
const TEMPLATES = `
hset <h> <m> <v> <fv>*|hset <h> <m> <v> <fv>*|hmset <h> <m> <v> <fv>*|hsetnx <h> <m> <v>|hget <h> <m>
hmget <h> <m> <m>*|hdel <h> <m> <m>*|hlen <h>|hstrlen <h> <m>|hexists <h> <m>|hkeys <h>|hvals <h>|hgetall <h>
hincrby <h> <m> <big>|hincrbyfloat <h> float <half>|hrandfield <h> 100|hscan <h> 0 <scan>*|hset <h> <m> <v> <m>
sadd <s> <m> <m>*|sadd <s> <m> <m>*|sadd <s> <m> <m>*|srem <s> <m> <m>*|sismember <s> <m>|smismember <s> <m> <m>*
scard <s>|smembers <s>|spop <s>|spop <s> <count>|srandmember <s> 100|smove <s> <s> <m>|sscan <s> 0 <scan>*
sunion <s> <s>*|sinter <s> <s>*|sdiff <s> <s>*|sunionstore <s> <s> <s>*|sinterstore <s> <s> <s>*
sdiffstore <s> <s> <s>*|sintercard 2 <s> <s> <cardLimit>*|sintercard <count> <s>
zadd <z> <score> <m> <sm>*|zadd <z> <score> <m> <sm>*|zadd <z> <score> <m> <sm>*|zadd <z> <flag>* <score> <m> <sm>*
zadd <z> <flag> <flag>* <score> <m>|zincrby <z> <score> <m>|zrem <z> <m> <m>*|zcard <z>|zscore <z> <m>
zmscore <z> <m> <m>*|zrank <z> <m> <withScore>*|zrevrank <z> <m> <withScore>*|zcount <z> <bound> <bound>
zrange <z> <rank> <rank> <rangeOption>*|zrevrange <z> <rank> <rank> <rangeOption>*
zrange <z> <bound> <bound> byscore <rangeOption>*|zrangebyscore <z> <bound> <bound> <rangeOption>*
zrevrangebyscore <z> <bound> <bound> <rangeOption>*|zrangestore <z> <z> <rank> <rank> <rangeOption>*
zrangestore <z> <z> <bound> <bound> byscore <rangeOption>*|zremrangebyrank <z> <rank> <rank>
zremrangebyscore <z> <bound> <bound>|zpopmin <z>|zpopmax <z>|zpopmin <z> <count>|zpopmax <z> <count>
zmpop 2 <z> <z> <end>|zrandmember <z> 100|zscan <z> 0 <scan>*
zadd lex 0 <m> 0 <m>|zlexcount lex <lex> <lex>|zrangebylex lex <lex> <lex> <rangeOption>*
zrevrangebylex lex <lex> <lex> <rangeOption>*|zrange lex <lex> <lex> bylex <rangeOption>*|zremrangebylex lex <lex> <lex>
zunion 2 <zs> <zs> <combine>*|zinter 2 <zs> <zs> <combine>*|zdiff 2 <zs> <zs> <combine>*|zunion <count> <zs>
zunionstore <z> 2 <zs> <zs> <combine>*|zinterstore <z> 2 <zs> <zs> <combine>*|zdiffstore <z> 2 <zs> <zs>
zintercard 2 <zs> <zs> <cardLimit>*
lpush <l> <m> <m>*|rpush <l> <m> <m> <m>*|rpush <l> <m> <m> <m>*|lpushx <l> <m>|rpushx <l> <m> <m>*|lpop <l> <count>*
rpop <l> <count>*|llen <l>|lrange <l> <rank> <rank>|lrange <l> 0 -1|lindex <l> <rank>|lset <l> <rank> <m>|lrem <l> <rank> <m>
ltrim <l> <rank> <rank>|linsert <l> <where> <m> <m>|lpos <l> <m> <position>*|lmove <l> <l> <side> <side>
rpoplpush <l> <l>|lmpop 2 <l> <l> <side>|lmpop 2 <l> <l> <side> count <count>
type <any>|exists <any>|del <any>|get <any>|set text 1|incr <any>|expire <any> 100000|persist <any>|copy <h> <h> replace
select <db>|move <any> <db>|copy <any> <any> db <db> replace|rename <z> <z>|scan 0 count 1000 type <type>|keys *|dbsize
command getkeys <store> <z> 2 <zs> <zs>|command getkeys zmpop 2 <z> <z> min|command getkeys zinter 2 <z> <s> withscores
`
  .trim()
  .split(/[|\n]/);

/**
 * Relative times would differ between the servers, so those commands only delete fields or find no expiry.
 * The keys are separate, because a real server lists a hash with expiring fields in no fixed order.
 */
const FIELD_EXPIRY_TEMPLATES = `
hexpireat <e> <at> <fields>|hexpireat <e> <at> <if> <fields>|hpexpireat <e> <atMs> <fields>|hexpire <e> 0 <fields>
hpexpire <e> -1 <fields>|hpersist <e> <fields>|hexpiretime <e> <fields>|hpexpiretime <e> <fields>|httl <h> <fields>
hpttl <h> <fields>|hset <e> a 1 b 2 <fv>*|hset <e> c 3 <fv>*|hincrby <e> <m> 1|hmget <e> a b c|hlen <e>|ttl <e>
hsetex <e> pxat <atMs> fields 2 a 1 <m> 2|hsetex <e> keepttl fields 1 <m> 3|hsetex <e> fields 1 <m> 4
hsetex <e> fnx exat <at> fields 2 b 5 <m> 6|hsetex <e> fxx fields 2 c 7 <m> 8|hsetex <e> fnx fxx fields 1 a 9
`
  .trim()
  .split(/[|\n]/);

/** Long keys, which differ only at their ends. */
const [H2, S2, Z2] = ["h2", "s2", "z2"].map((name) => "k".repeat(1_100) + name) as [string, string, string];
/** These keys exceed the key size limit only once a database prefix is added (any database but 0). */
const [S3, Z3] = ["s3", "z3"].map((name) => name.padStart(1_020, "k")) as [string, string];

/** The values of each template placeholder. A value with spaces becomes several arguments. */
const WORDS: Readonly<Record<string, readonly string[]>> = {
  h: ["h1", "h1", "h1", H2, H2, H2, "text"],
  s: ["s1", "s1", "s1", S2, S2, S2, S3, S3, "h1"],
  z: ["z1", "z1", "z1", "z1", Z2, Z2, Z2, Z3, Z3, "h1"],
  e: ["e1", "e1", "e1", "e1", `${H2}e`, "lex"],
  l: ["l1", "l1", "l1", "l1", "l2", "l2", `${H2}l`, "h1"],
  side: ["left", "left", "right", "right", "x"],
  where: ["before", "after", "x"],
  position: ["rank <rank>", "count <count>", "maxlen <count>", "x"],
  fields: ["fields 1 <m>", "fields 1 <m>", "fields 3 <m> <m> <m>", "fields 3 a b c", "fields 2 <m>"],
  at: ["9000000000", "9000000001", "9000000002", "1", "x"],
  atMs: ["9000000000000", "9000000003000", "1"],
  if: ["nx", "xx", "gt", "lt"],
  zs: ["z1", Z2, Z3, "<s>"],
  db: ["0", "1", "15"],
  type: ["hash", "set", "zset", "list", "string"],
  store: ["zunionstore", "zinterstore", "zdiffstore"],
  any: ["<h>", "<s>", "<z>", "<l>"],
  m: ["a", "b", "c", "d", "ab", "", "\xff\x00", "\xc3\xa9", "7"],
  v: ["", "x", "5", "-3", "007", "1.5", "\xff", "9223372036854775807", "9007199254740991"],
  fv: ["<m> <v>"],
  sm: ["<score> <m>"],
  big: ["1", "-2", "0", "9007199254740991", "9223372036854775807", "x", "1.5"],
  half: ["0.5", "-2", "1e2", "x"],
  count: ["0", "1", "2", "5", "-1", "x"],
  rank: ["0", "0", "1", "2", "-1", "-1", "-2", "10", "-10", "x"],
  score: ["0", "1", "1", "2", "-1", "2.5", "3e2", "inf", "-inf", "nan", "x", "1e999", "<fraction>"],
  bound: ["-inf", "-inf", "+inf", "+inf", "0", "1", "(1", "2.5", "(2.5", "(inf", "x"],
  lex: ["-", "-", "+", "+", "[a", "(a", "[c", "(c", "[", "[\xff", "a"],
  flag: ["nx", "xx", "gt", "lt", "ch", "incr"],
  end: ["min", "max", "min count <count>", "max count <count>", "x"],
  rangeOption: ["withscores", "withscores", "rev", "limit <rank> <rank>", "limit 1 2", "limit 1"],
  combine: [
    "withscores",
    "withscores",
    "weights 2 -1",
    "weights 0 0.5",
    "weights x",
    "aggregate min",
    "aggregate max",
  ],
  cardLimit: ["limit <count>"],
  scan: ["match a*", "match ?", "count 100", "count 0", "x"],
};

/** Arguments that Redis 7.0 does not support, or scores that it prints differently (with 17 digits). */
const SINCE_7_2 = {
  fraction: ["0.1", "1e-7", "0.00012345678", "1e17", "1.5e19", "1e21", "1234567.125", "1e300"],
  withScore: ["withscore"],
};
const BEFORE_7_2 = { fraction: ["0.25"], withScore: [] };

/** Commands whose reply has no defined order. */
const UNORDERED = /^(?:smembers|sunion|sinter|sdiff|s?scan|keys|[hsz]rand\w+)$/;
const RUN_COMMAND = "redis.setresp(tonumber(ARGV[1])); return redis.pcall(unpack(ARGV, 2))";
/** Commands that a node does not run from scripts. */
const NOT_IN_SCRIPTS = /^(?:scan|keys|dbsize|command)$/;

export interface Comparison {
  readonly ours: RawRedis;
  readonly theirs: RawRedis;
  readonly chance: Prng;
  /** Whether the reference server is Redis 7.0, which is older than 7.2. */
  readonly isBefore72: boolean;
}

/** Sends `count` commands to both servers: alone, in MULTI, or from a script. Returns the differences. */
export async function compareCommands(comparison: Comparison, count: number): Promise<string[]> {
  const { ours, theirs, chance } = comparison;
  const differences: string[] = [];
  const canExpireFields = (await send(theirs, ["hsetex absent fxx fields 1 a 1".split(" ")])).startsWith(":");
  const templates = canExpireFields ? [...TEMPLATES, ...FIELD_EXPIRY_TEMPLATES] : TEMPLATES;
  for (let sent = 0; sent < count && differences.length < 10; sent++) {
    const words = expand(chance.pick(templates)!, comparison);
    const name = words[0]!;
    const requests = name === "spop" ? [words] : wrap(words, comparison);
    const mine = await send(ours, requests);
    const problem =
      name === "spop" && !mine.startsWith("-")
        ? await followPop(theirs, words, mine)
        : differenceOf(name, mine, await send(theirs, requests));
    if (problem !== undefined)
      differences.push(`${JSON.stringify(requests)}: ${problem}`.replaceAll(/k{1000,}/g, "k..."));
  }
  return differences;
}

function expand(template: string, comparison: Comparison): string[] {
  const { chance, isBefore72 } = comparison;
  const all: typeof WORDS = { ...WORDS, ...(isBefore72 ? BEFORE_7_2 : SINCE_7_2) };
  return template.split(" ").flatMap((word) => {
    const [, name, star] = /^<(\w+)>(\*?)$/.exec(word) ?? [];
    if (name === undefined) return [word];
    const length = all[name]!.length === 0 ? 0 : star === "" ? 1 : chance.below(3);
    return Array.from({ length }, () => expand(chance.pick(all[name]!)!, comparison)).flat();
  });
}

function wrap(words: readonly string[], { chance, isBefore72 }: Comparison): readonly (readonly string[])[] {
  const choice = chance.below(10);
  if (choice < 2) return [["multi"], words, ["exec"]];
  if (choice > 5 || NOT_IN_SCRIPTS.test(words[0]!)) return [words];
  const database = chance.pick(WORDS.db!)!;
  if (choice === 2) return [["multi"], ["select", database], words, ["exec"]];
  // A script converts a map into a Lua table, which has no order. A node prints a script's `{double = ...}`
  // with 17 digits, as Redis 7.0 does.
  const isFlat = words[0] === "hgetall" || (words[0]!.startsWith("z") && !isBefore72);
  const protocol = isFlat ? 2 : 2 + chance.below(2);
  const script = choice === 3 ? `redis.call('select', ${database}); ${RUN_COMMAND}` : RUN_COMMAND;
  return [["eval", script, "0", String(protocol), ...words]];
}

/** Sends the requests, and returns the reply to the last one. */
async function send(server: RawRedis, requests: readonly (readonly string[])[]): Promise<string> {
  server.write(
    Buffer.concat(requests.map((words) => encode(words.map((word) => Buffer.from(word, "latin1"))))),
  );
  let reply = "";
  for (const _ of requests) reply = await server.reply();
  return reply;
}

function differenceOf(name: string, mine: string, theirs: string): string | undefined {
  const isSame = UNORDERED.test(name) ? sorted(mine) === sorted(theirs) : mine === theirs;
  return isSame ? undefined : `${JSON.stringify(mine)} instead of ${JSON.stringify(theirs)}`;
}

/** Sorts the elements of every aggregate in a reply. */
function sorted(reply: string): string {
  if (!"*~".includes(reply[0]!)) return reply;
  return reply.slice(0, reply.indexOf("\n")) + elementsOf(reply).map(sorted).sort().join("");
}

function elementsOf(reply: string): string[] {
  const elements: string[] = [];
  for (let at = reply.indexOf("\n") + 1; at < reply.length; at += elements.at(-1)!.length)
    elements.push(reply.slice(at, replyEnd(reply, at)));
  return elements;
}

/**
 * SPOP is random, so it runs only on the node. The reference server then removes the same members, and the
 * count must match.
 */
async function followPop(
  theirs: RawRedis,
  [, key, count = "1"]: readonly string[],
  mine: string,
): Promise<string | undefined> {
  const bulks = "*~".includes(mine[0]!) ? elementsOf(mine) : /^\$\d/.test(mine) ? [mine] : [];
  const members = bulks.map((bulk) => bulk.slice(bulk.indexOf("\n") + 1, -2));
  const size = Number((await send(theirs, [["scard", key!]])).slice(1));
  const removed = members.length === 0 ? ":0\r\n" : await send(theirs, [["srem", key!, ...members]]);
  const expected = Math.min(size, Number(count));
  return members.length === expected && removed === `:${expected}\r\n`
    ? undefined
    : `popped ${JSON.stringify(mine)} of ${size}`;
}
