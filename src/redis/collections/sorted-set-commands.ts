// The sorted set commands on single members, and those that pop members. `sorted-set-range-commands.ts` has
// the commands on ranges.

import type { Collection } from "../../core/collections/collection.ts";
import { type MemberRecord, NO_PAYLOAD, scorePayload } from "../../core/collections/collection-format.ts";
import { byRankOf, ranksBetween } from "../../core/collections/selection.ts";
import type { CollectionEdit } from "../../core/messages/values.ts";
import type { Call } from "../calls/command-call.ts";
import { CommandError, SYNTAX_ERROR, wrongArity } from "../protocol/errors.ts";
import { NULL_ARRAY, PairsReply, type Reply } from "../protocol/reply.ts";
import { requireScore, scoreReply } from "../protocol/scores.ts";
import {
  type CollectionCommand,
  type CollectionCommands,
  type NativeEdit,
  nativeEdit,
  type ReadCommand,
} from "./collection-command-runner.ts";
import {
  countAt,
  lookUpAll,
  memberAt,
  memberCommand,
  multiPopCommand,
  namedPart,
  poppedPart,
  randomCommand,
  readingMembers,
  scanCommand,
  sizeCommand,
  valueAt,
} from "./shared-collection-commands.ts";

const ADD_FLAGS = ["nx", "xx", "gt", "lt", "ch", "incr"];
/** The edits that serve ZADD, by its flags. */
const OPERATIONS = new Map<string, CollectionEdit["operation"]>([
  ["", "put"],
  ["nx", "add"],
  ["gt", "putHigher"],
  ["lt", "putLower"],
]);

/** The arguments of ZADD or ZINCRBY. */
interface Addition {
  readonly flags: ReadonlySet<string>;
  readonly pairs: readonly (readonly [member: Uint8Array, score: number])[];
}

function additionOf(call: Call): Addition {
  const flags = new Set(call.spec.name === "zincrby" ? ["incr"] : []);
  let first = 2;
  for (; first < call.count && ADD_FLAGS.includes(call.option(first)); first++) flags.add(call.option(first));
  const count = (call.count - first) / 2;
  if (count === 0 || !Number.isInteger(count)) throw new CommandError(SYNTAX_ERROR);
  if (flags.has("nx") && flags.has("xx"))
    throw new CommandError("ERR XX and NX options at the same time are not compatible");
  if (["nx", "gt", "lt"].filter((flag) => flags.has(flag)).length > 1)
    throw new CommandError("ERR GT, LT, and/or NX options at the same time are not compatible");
  if (flags.has("incr") && count > 1)
    throw new CommandError("ERR INCR option supports a single increment-element pair");
  const pairs = Array.from({ length: count }, (_, index) => {
    const at = first + 2 * index;
    return [call.args[at + 1]!, requireScore(call.word(at))] as const;
  });
  return { flags, pairs };
}

const zadd: CollectionCommand = {
  part: (call) =>
    namedPart(
      "sortedSet",
      additionOf(call).pairs.map(([member]) => member),
    ),
  native(call): NativeEdit | undefined {
    const { flags, pairs } = additionOf(call);
    const operation = OPERATIONS.get([...flags].join());
    if (operation !== undefined) {
      const records = pairs.map(([member, score]): MemberRecord => [member, scorePayload(score)]);
      return nativeEdit("sortedSet", operation, records);
    }
    const [member, by] = pairs[0]!;
    if (flags.size > 1 || !flags.has("incr") || !Number.isFinite(by)) return undefined;
    return { ...nativeEdit("sortedSet", "increment", [[member, NO_PAYLOAD]], by), reply: scoreReply };
  },
  run(call, keys) {
    const { flags, pairs } = additionOf(call);
    const set = keys.open(1, "sortedSet");
    const sizeBefore = set.size;
    let changed = 0;
    let lastScore: number | undefined;
    for (const [member, given] of pairs) {
      const rank = set.rankOf(member);
      const old = rank < 0 ? undefined : set.score(rank);
      lastScore = newScore(old, given, flags);
      if (lastScore === undefined || lastScore === old) continue;
      set.put(member, scorePayload(lastScore));
      changed++;
    }
    if (changed > 0) keys.save(1, set);
    if (flags.has("incr")) return lastScore === undefined ? null : scoreReply(lastScore);
    return flags.has("ch") ? changed : set.size - sizeBefore;
  },
};

/** The score that ZADD gives a member; `undefined` if NX, XX, GT or LT forbids the change. */
function newScore(old: number | undefined, given: number, flags: ReadonlySet<string>): number | undefined {
  if (old === undefined) return flags.has("xx") ? undefined : given;
  if (flags.has("nx")) return undefined;
  const score = flags.has("incr") ? old + given : given;
  if (Number.isNaN(score)) throw new CommandError("ERR resulting score is not a number (NaN)");
  return (flags.has("gt") && score <= old) || (flags.has("lt") && score >= old) ? undefined : score;
}

function rankCommand(isReverse: boolean): ReadCommand {
  return {
    kind: "sortedSet",
    query(call) {
      if (call.count > 4) throw new CommandError(wrongArity(call.spec.name).text);
      const withScore = call.count === 4;
      if (withScore && call.option(3) !== "withscore") throw new CommandError(SYNTAX_ERROR);
      return [
        byRankOf(call.args[2]!),
        ({ found, size, position }) => {
          if (position < 0) return withScore ? NULL_ARRAY : null;
          const rank = isReverse ? size - 1 - position : position;
          return withScore ? [rank, valueAt(found, 0)] : rank;
        },
      ];
    },
  };
}

type End = "min" | "max";

/** Pops up to `count` members with the lowest or highest scores. Returns [member, score] in pop order. */
function pop(set: Collection, end: End, count: number): Reply[][] {
  const from = end === "min" ? 0 : Math.max(0, set.size - count);
  const to = Math.min(set.size, from + count);
  const popped = ranksBetween(from, to).map((rank): Reply[] => [memberAt(set, rank), valueAt(set, rank)]);
  set.removeRanks(from, to);
  return end === "min" ? popped : popped.reverse();
}

function popCommand(end: End): CollectionCommand {
  return {
    part: (call) => poppedPart(call, "sortedSet", end === "max"),
    run(call, keys) {
      if (call.count > 3) throw new CommandError(SYNTAX_ERROR);
      const count = call.count === 3 ? countAt(call, 2) : 1;
      const set = keys.open(1, "sortedSet");
      const items = pop(set, end, count).flat();
      if (items.length > 0) keys.save(1, set);
      return call.count === 3 ? new PairsReply(items) : items;
    },
  };
}

export const SORTED_SET_COMMANDS: CollectionCommands = {
  ...{ zadd, zincrby: zadd },
  zmpop: multiPopCommand("sortedSet", ["min", "max"], pop),
  zrem: memberCommand("sortedSet", "remove"),
  zcard: sizeCommand("sortedSet"),
  zscore: readingMembers("sortedSet", (set, call) => valueAt(set, set.rankOf(call.args[2]!))),
  zmscore: readingMembers("sortedSet", (set, call) => lookUpAll(set, call, (rank) => valueAt(set, rank))),
  zrank: rankCommand(false),
  zrevrank: rankCommand(true),
  zpopmin: popCommand("min"),
  zpopmax: popCommand("max"),
  zrandmember: randomCommand("sortedSet", "withscores"),
  zscan: scanCommand("sortedSet"),
};
