// The writing commands of the Redis port, each with its effect on the model. Their replies are compared with
// a real server elsewhere. In a command, `$word` is an operand, and `;` separates commands that go together.

import { type Kind, type Members, numberOf, ranked, withIncrement, withMember, without } from "./model.ts";
import type { Operands } from "./operands.ts";

/** Changes the model. Returns {@link SKIPPED} if Redis would answer with an error. */
type Effect = (operands: Operands) => unknown;
type Commands = Readonly<Record<string, Effect>>;

export const SKIPPED = Symbol("skipped");

/** Returns the words of each command in the template. */
export function wordsOf(template: string, operands: Operands): string[][] {
  const { key, other, value, name, ttl } = operands;
  const at = instantOf(operands);
  const words: Record<string, unknown> = {
    key,
    other,
    value,
    name,
    ms: ttl,
    s: ttl / 1000,
    atMs: at,
    atS: at / 1000,
  };
  return template
    .split("; ")
    .map((line) => line.split(" ").map((word) => (word[0] === "$" ? String(words[word.slice(1)]) : word)));
}

function instantOf({ model, ttl }: Operands): number {
  return Math.floor(model.nowMs / 1000) * 1000 + ttl;
}

function inTurn(...effects: readonly Effect[]): Effect {
  return (operands) => {
    for (const effect of effects) effect(operands);
  };
}

function members(change: (members: Members, name: string) => Members): Effect {
  return ({ model, key, name }) => model.edit(key, change(model.members(key), name));
}

function text(change: (text: string) => string): Effect {
  return ({ model, key }) => model.edit(key, change(model.text(key)));
}

/** A `...STORE` command whose destination is also its first source. */
function storing(combine: (own: Members, others: Members) => Members): Effect {
  return ({ model, key, other }) => {
    model.edit(key, combine(model.members(key), model.members(other)));
    model.touch(key);
  };
}

const ifPresent =
  (effect: Effect): Effect =>
  (each) =>
    each.model.has(each.key) && effect(each);
const ifAbsent =
  (effect: Effect): Effect =>
  (each) =>
    each.model.has(each.key) || effect(each);
const ifOtherAbsent =
  (effect: Effect): Effect =>
  (each) =>
    each.model.has(each.other) || effect(each);
const needingKey =
  (effect: Effect): Effect =>
  (each) =>
    each.model.has(each.key) ? effect(each) : SKIPPED;
const add =
  (by: number): Effect =>
  ({ model, key }) =>
    model.increment(key, by);

const nothing: Effect = () => {};
const set: Effect = ({ model, key, value }) => model.set(key, value);
const setBoth: Effect = inTurn(set, ({ model, other, value }) => model.set(other, value));
const edit: Effect = ({ model, key, value }) => model.edit(key, value);
const remove: Effect = ({ model, key }) => model.delete(key);
const touch: Effect = ({ model, key, ttl }) => model.touch(key, ttl);
const touchAt: Effect = (each) => each.model.amend(each.key, { expiresAt: instantOf(each) });
const persist: Effect = ({ model, key }) => model.touch(key);
const copy: Effect = ({ model, key, other }) => model.copy({ source: key, target: other });
const putTwo = members((all, name) => withMember(all, name, 2));
const putTwoIfNew = members((all, name) => withMember(all, name, numberOf(all, name) ?? 2));
const addTwo = members((all, name) => withIncrement(all, name, 2));
const pushFirst = members((all, name) => [[name, 0], ...all]);
const pushLast = members((all, name) => [...all, [name, 0]]);
const popFirst = members((all) => all.slice(1));
const popLast = members((all) => all.slice(0, -1));
const popLowest = members((all) => ranked(all).slice(1));
const moveLast = inTurn(
  ({ model, key, other }) => model.edit(other, [...model.members(key).slice(-1), ...model.members(other)]),
  popLast,
);

function difference(own: Members, others: Members): Members {
  const names = new Map(others);
  return own.filter(([name]) => !names.has(name));
}

function intersection(own: Members, others: Members): Members {
  const numbers = new Map(others);
  return own
    .filter(([name]) => numbers.has(name))
    .map(([name, number]) => [name, number + numbers.get(name)!]);
}

function union(own: Members, others: Members): Members {
  return [...difference(own, others), ...intersection(own, others), ...difference(others, own)];
}

const ANY_KIND: Commands = {
  "del $key": remove,
  "unlink $key": remove,
  "expire $key $s": touch,
  "expire $key $s nx": (each) => each.model.entries.get(each.key)?.expiresAt === 0 && touch(each),
  "expire $key 0": remove,
  "pexpire $key $ms": touch,
  "expireat $key $atS": touchAt,
  "pexpireat $key $atMs": touchAt,
  "persist $key": persist,
  "persist $key; pexpire $key $ms": touch,
  "copy $key $other": ifOtherAbsent(copy),
  "copy $key $other replace": copy,
  "rename $key $other": needingKey(inTurn(copy, remove)),
  "renamenx $key $other": needingKey(ifOtherAbsent(inTurn(copy, remove))),
  "move $key 1; select 1; del $key; select 0": ifPresent(remove),
};

const STRINGS: Commands = {
  ...ANY_KIND,
  "set $key $value": set,
  "set $key $value px $ms": inTurn(set, touch),
  "set $key $value exat $atS xx": ifPresent(inTurn(set, touchAt)),
  "set $key $value keepttl": edit,
  "set $key $value get": inTurn(edit, persist),
  "setnx $key $value": ifAbsent(set),
  "setex $key $s $value": inTurn(set, touch),
  "psetex $key $ms $value": inTurn(set, touch),
  "mset $key $value $other $value": setBoth,
  "msetnx $key $value $other $value": ifAbsent(ifOtherAbsent(setBoth)),
  "getset $key $value": inTurn(edit, persist),
  "getdel $key": remove,
  "getex $key px $ms": touch,
  "getex $key persist": persist,
};

/** Scripts may not call these. */
export const FLUSHES: readonly string[] = ["flushdb", "flushall"];

export const REDIS_COMMANDS: Readonly<Record<Kind, Commands>> = {
  text: {
    ...STRINGS,
    "append $key tail": text((held) => `${held}tail`),
    "setrange $key 0 to": text((held) => `to${held.slice(2)}`),
    "setbit $key 7 1": text((held) => String.fromCharCode(held.charCodeAt(0) | 1) + held.slice(1)),
  },
  counter: {
    ...STRINGS,
    "incr $key": add(1),
    "decr $key": add(-1),
    "incrby $key 2": add(2),
    "decrby $key 2": add(-2),
    "incrbyfloat $key 2": add(2),
  },
  hash: {
    ...ANY_KIND,
    "hset $key $name 2": putTwo,
    "hmset $key $name 2": putTwo,
    "hsetex $key ex $s fields 1 $name 2": putTwo,
    "hsetex $key fnx fields 1 $name 2": putTwoIfNew,
    "hsetnx $key $name 2": putTwoIfNew,
    "hincrby $key $name 2": addTwo,
    "hincrbyfloat $key $name 2": addTwo,
    "hdel $key $name": members(without),
    "hexpire $key $s fields 1 $name": nothing,
    "hpexpire $key $ms fields 2 $name none": nothing,
    "hexpireat $key $atS fields 1 $name; hpersist $key fields 1 $name": nothing,
    "hpexpireat $key 1 fields 1 $name": members(without),
  },
  set: {
    ...ANY_KIND,
    "sadd $key $name": members(withMember),
    "srem $key $name": members(without),
    "spop $key 9999": members(() => []),
    "smove $key $other $name": ({ model, key, other, name }) => {
      if (numberOf(model.members(key), name) === undefined) return;
      model.edit(key, without(model.members(key), name));
      model.edit(other, withMember(model.members(other), name));
    },
    "sdiffstore $key $key $other": storing(difference),
    "sinterstore $key $key $other": storing(intersection),
    "sunionstore $key $key $other": storing(union),
  },
  sortedSet: {
    ...ANY_KIND,
    "zadd $key 2 $name": putTwo,
    "zadd $key ch 2 $name": putTwo,
    "zadd $key nx 2 $name": putTwoIfNew,
    "zincrby $key 2 $name": addTwo,
    "zrem $key $name": members(without),
    "zpopmin $key": popLowest,
    "zpopmax $key": members((all) => ranked(all).slice(0, -1)),
    "zmpop 1 $key min": popLowest,
    "zremrangebyrank $key 0 0": popLowest,
    "zremrangebyscore $key 0 1": members((all) => all.filter(([, score]) => score > 1)),
    "zremrangebylex $key - +": members(() => []),
    "zrangestore $key $key 1 -1": storing((own) => ranked(own).slice(1)),
    "zdiffstore $key 2 $key $other": storing(difference),
    "zinterstore $key 2 $key $other": storing(intersection),
    "zunionstore $key 2 $key $other": storing(union),
  },
  list: {
    ...ANY_KIND,
    "lpush $key $name": pushFirst,
    "rpush $key $name": pushLast,
    "lpushx $key $name": ifPresent(pushFirst),
    "rpushx $key $name": ifPresent(pushLast),
    "lpop $key": popFirst,
    "rpop $key": popLast,
    "lmpop 1 $key left": popFirst,
    "ltrim $key 1 -1": popFirst,
    "lrem $key 0 $name": members(without),
    "lset $key 0 $name": needingKey(members((all, name) => all.with(0, [name, 0]))),
    "linsert $key before $name new": members((all, name) => {
      const index = all.findIndex(([each]) => each === name);
      return index === -1 ? all : all.toSpliced(index, 0, ["new", 0]);
    }),
    "lmove $key $other right left": moveLast,
    "rpoplpush $key $other": moveLast,
  },
};

type Words = readonly (readonly string[])[];

const SCRIPT = "for _, words in ipairs(cjson.decode(ARGV[1])) do redis.call(unpack(words)) end";
const THIRD_KEY = ["incr", "third"];

/** The ways to send commands. None may change what they do to an entry. */
export const ENVELOPES: Readonly<Record<string, (commands: Words, operands: Operands) => Words>> = {
  alone: (commands) => commands,
  "after pipelined sets": (commands) => [...[..."12345678"].map((key) => ["set", key, "1"]), ...commands],
  "in MULTI": (commands) => [["multi"], ...commands, ["exec"]],
  "in MULTI with a third key": (commands) => [["multi"], THIRD_KEY, ...commands, ["exec"]],
  "under WATCH": (commands, { key, other }) => [["watch", key, other], ["multi"], ...commands, ["exec"]],
  "in a script": (commands, { key, other }) => [["eval", SCRIPT, "2", key, other, JSON.stringify(commands)]],
  "in a script with undeclared keys": (commands) => [
    ["eval", SCRIPT, "0", JSON.stringify([THIRD_KEY, ...commands])],
  ],
};
