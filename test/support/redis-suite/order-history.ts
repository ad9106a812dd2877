// Records what several pipelining connections see, and checks the order that docs/redis.md promises. It works
// on any server that reads linearizably: real nodes, the simulated port, or Valkey.
//
// Each key has one writing connection, which stores the number of its command. So a value names its write.

import { setImmediate as nextTurn } from "node:timers/promises";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import { encode, type RawRedis } from "../raw-redis.ts";
import { bulkStrings, send } from "../redis-words.ts";

type Words = readonly string[];

/** A command, or a whole MULTI. */
interface Action {
  readonly lines: readonly Words[];
  readonly writes?: readonly string[];
  /** The keys whose values the last reply has, in order. */
  readonly reads?: readonly string[];
  /** Whether it keeps its place among all commands in the unordered mode too. */
  readonly isFence?: boolean;
}

export interface Recorded extends Action {
  readonly connection: number;
  /** Its number on the connection, from 1. */
  readonly index: number;
  /** The number of fences before it on the connection. */
  readonly fences: number;
  readonly sentAt: number;
  readonly repliedAt: number;
  readonly reply: string;
}

/** The prefixes of a connection's own keys and of all keys, and how many of its actions write. */
interface Mix {
  readonly own: string;
  readonly owners: Words;
  readonly writeShare: number;
  readonly commands: Words | undefined;
}

/** A history uses all commands, or a few on fewer keys: some races need many of a kind in a row. */
const COMMAND_SETS = [
  undefined,
  undefined,
  ["set", "get"],
  ["set", "get", "ping"],
  ["set", "get", "mget", "object"],
  ["hset", "hget"],
];

const WRITE = "return redis.call('set', KEYS[1], ARGV[1])";
const READ = "return redis.call('get', KEYS[1])";
const WRITE_UNDECLARED = "return redis.call('set', ARGV[2], ARGV[1])";

const stringsOf = (owner: string): Words => [`${owner}:a`, `${owner}:b`, `{${owner}}c`, `{${owner}}d`];
const hashOf = (owner: string): string => `${owner}:hash`;

export interface HistoryPlan {
  /** A key prefix that is new to the server. */
  readonly name: string;
  /** Actions on each connection. */
  readonly count: number;
  readonly chance: Prng;
  /** Lets some time pass between two actions. */
  readonly pause?: () => Promise<void>;
}

export async function recordHistory(
  connections: readonly RawRedis[],
  { name, count, chance, pause = nextTurn }: HistoryPlan,
): Promise<readonly Recorded[]> {
  const owners = connections.map((_, index) => `${name}.${index}`);
  for (const owner of owners) {
    const pairs = stringsOf(owner).flatMap((key) => [key, "0"]);
    await send(connections[0]!, ["mset", ...pairs], ["hset", hashOf(owner), "f", "0", "g", "0"]);
  }
  const history: Recorded[] = [];
  let clock = 0;
  const commands = chance.pick(COMMAND_SETS);
  const drive = async (redis: RawRedis, connection: number): Promise<void> => {
    // Later connections mostly read, so that their reads pile up behind each other.
    const mix = {
      own: owners[connection]!,
      owners,
      commands,
      writeShare: connection === 0 ? 0.8 : commands ? 0 : 0.2,
    };
    let answered = Promise.resolve();
    for (let index = 1, fences = 0; index <= count; index++) {
      const action = drawAction(chance, String(index), mix);
      const sent = { ...action, connection, index, fences, sentAt: clock++ };
      if (action.isFence) fences++;
      redis.write(Buffer.concat(action.lines.map((words) => encode(words.map((word) => Buffer.from(word))))));
      answered = answered.then(async () => {
        let reply = "";
        for (const _ of action.lines) reply = await redis.reply();
        history.push({ ...sent, reply, repliedAt: clock++ });
      });
      if (chance.chance(0.4)) await (chance.chance(0.2) ? answered : pause());
    }
    await answered;
  };
  await Promise.all(connections.map(drive));
  return history;
}

function drawAction(chance: Prng, value: string, { own, owners, writeShare, commands }: Mix): Action {
  const isInUse = (name: string): boolean => commands?.includes(name) ?? true;
  if (isInUse("ping") && chance.chance(0.08)) return { lines: [["ping", "fence"]], isFence: true };
  const isWrite = chance.float() < writeShare;
  const owner = isWrite ? own : commands ? owners[0]! : chance.pick([owners[0]!, ...owners])!;
  const keys = stringsOf(owner).slice(0, commands && 2);
  const [key, other] = [chance.pick(keys)!, chance.pick(keys)!];
  const hash = hashOf(owner);
  const writes: readonly Action[] = [
    ...Array<Action>(4).fill({ lines: [["set", key, value]], writes: [key] }),
    { lines: [["getset", key, value]], writes: [key] },
    ...Array<Action>(2).fill({ lines: [["hset", hash, "f", value, "g", value]], writes: [hash] }),
    { lines: [["eval", WRITE, "1", key, value]], writes: [key] },
    { lines: [["eval", WRITE_UNDECLARED, "1", other, value, key]], writes: [key], isFence: true },
    { lines: [["multi"], ["set", key, value], ["set", other, value], ["exec"]], writes: [key, other] },
  ];
  const reads: readonly Action[] = [
    ...Array<Action>(4).fill({ lines: [["get", key]], reads: [key] }),
    ...Array<Action>(2).fill({ lines: [["mget", key, other]], reads: [key, other] }),
    ...["f", "g", "f", "g"].map((field) => ({ lines: [["hget", hash, field]], reads: [hash] })),
    ...["exists", "pttl", "type"].map((name) => ({ lines: [[name, key]] })),
    { lines: [["object", "encoding", key]] },
    { lines: [["eval_ro", READ, "1", key]], reads: [key] },
    { lines: [["multi"], ["get", key], ["exec"]], reads: [key] },
  ];
  return chance.pick((isWrite ? writes : reads).filter(({ lines }) => isInUse(lines[0]![0]!)))!;
}

/** Returns a description of the first broken promise, if there is one. */
export function findDisorder(history: readonly Recorded[], isUnordered: boolean): string | undefined {
  const failed = history.find(
    ({ reply, reads }) =>
      reply === "" || reply[0] === "-" || (reads && bulkStrings(reply).length !== reads.length),
  );
  if (failed !== undefined) return `${describe(failed)} replied ${JSON.stringify(failed.reply)}`;
  const writesOf = (key: string) => history.filter(({ writes }) => writes?.includes(key));
  const sightings = history.flatMap((by) => {
    const values = bulkStrings(by.reply).map(Number);
    const seen = (by.reads ?? []).map((key, at) => ({ by, key, value: values[at]! }));
    const own = (by.writes ?? []).map((key) => ({ by, key, value: by.index }));
    return [...seen, ...own].map((each) => ({
      ...each,
      write: writesOf(each.key).find(({ index }) => index === each.value),
    }));
  });
  for (const { by: read, key, value, write } of sightings.filter(({ by }) => by.reads !== undefined)) {
    if (write?.connection === read.connection && write.index > read.index)
      return `${describe(read)} saw the later ${describe(write)}`;
    const missed = writesOf(key).filter(({ index }) => index > value);
    for (const earlier of sightings) {
      const isTogether = earlier.by === read && !isUnordered;
      const isKnown =
        isTogether || earlier.by.repliedAt < read.sentAt || isOrdered(earlier.by, read, isUnordered);
      const isSameKey =
        earlier.key === key && earlier.by.connection === read.connection && earlier.by.index < read.index;
      if (isSameKey && earlier.value > value)
        return `${key} went back in time from ${earlier.value} in ${describe(earlier.by)} to ${value} in ${describe(read)}`;
      const due =
        earlier.write &&
        isKnown &&
        missed.find((each) => each === earlier.write || isOrdered(each, earlier.write!, isUnordered));
      if (due)
        return `${describe(read)} missed ${describe(due)} after ${describe(earlier.by)} had seen ${earlier.key} at ${earlier.value}`;
    }
  }
  return undefined;
}

/** Whether the mode promises that `first` takes effect before `second`. */
function isOrdered(first: Recorded, second: Recorded, isUnordered: boolean): boolean {
  if (first.connection !== second.connection || first.index >= second.index) return false;
  if (first.fences < second.fences || second.isFence) return true;
  if (first.writes === undefined && second.writes === undefined) return !isUnordered;
  return !isUnordered || tagsOf(first).some((tag) => tagsOf(second).includes(tag));
}

function tagsOf({ writes, reads }: Action): Words {
  return (writes ?? reads ?? []).map((key) => /\{.+\}/.exec(key)?.[0] ?? key);
}

function describe({ connection, index, lines }: Recorded): string {
  return `command ${index} of connection ${connection} (${lines.map((words) => words.join(" ")).join("; ")})`;
}
