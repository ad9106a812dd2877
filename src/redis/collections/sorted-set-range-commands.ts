// The sorted set commands on a range of members: by rank, by score, or by the members' bytes (lexicographic).
// Every range is first converted to an interval of ranks by binary search.

import { Collection } from "../../core/collections/collection.ts";
import { compareBytes } from "../../core/collections/collection-format.ts";
import type { Call } from "../command-call.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { parseScoreBound } from "../protocol/scores.ts";
import type { CollectionCommand, CollectionCommands } from "./collection-command-runner.ts";
import { listOf, ranksBetween } from "./shared-collection-commands.ts";

type RangeType = "rank" | "score" | "lex";

/** Finds a range in a sorted set: the ranks from `from` up to, but not including, `to`. */
type Range = (set: Collection) => readonly [from: number, to: number];

/** Finds the index in a sorted set at which a range starts (inclusive) or ends (exclusive). */
type Bound = (set: Collection) => number;

interface RangeOptions {
  type: RangeType;
  isReverse: boolean;
  withScores: boolean;
  offset: number;
  /** Maximum number of members to return (the LIMIT option). Negative means no limit. */
  limit: number;
}

/** Parses a range's two bounds, at arguments `index` and `index + 1`. If reversed, the upper one is first. */
function rangeAt(call: Call, index: number, type: RangeType, isReverse = false): Range {
  if (type === "rank")
    return rankRange(Number(call.integer(index)), Number(call.integer(index + 1)), isReverse);
  const boundOf = type === "score" ? scoreBound : lexBound;
  const lower = boundOf(call.request.at(isReverse ? index + 1 : index), false);
  const upper = boundOf(call.request.at(isReverse ? index : index + 1), true);
  return (set) => {
    const from = lower(set);
    return [from, Math.max(from, upper(set))];
  };
}

function rankRange(start: number, stop: number, isReverse: boolean): Range {
  return ({ size }) => {
    const from = Math.min(size, Math.max(0, start < 0 ? size + start : start));
    const to = Math.max(from, Math.min(size, (stop < 0 ? size + stop : stop) + 1));
    return isReverse ? [size - to, size - from] : [from, to];
  };
}

function scoreBound(argument: Buffer, isUpper: boolean): Bound {
  const text = argument.toString("latin1");
  const isExclusive = text.startsWith("(");
  const score = parseScoreBound(isExclusive ? text.slice(1) : text);
  if (score === undefined) throw new CommandError("ERR min or max is not a float");
  const skipsEqual = isUpper !== isExclusive;
  return (set) => set.firstRank((rank) => (skipsEqual ? set.score(rank) <= score : set.score(rank) < score));
}

function lexBound(argument: Buffer, isUpper: boolean): Bound {
  const sign = argument.toString("latin1", 0, 1);
  if (argument.length === 1 && (sign === "-" || sign === "+")) return ({ size }) => (sign === "-" ? 0 : size);
  if (sign !== "(" && sign !== "[") throw new CommandError("ERR min or max not valid string range item");
  const member = argument.subarray(1);
  const skipsEqual = isUpper !== (sign === "(");
  return (set) => set.firstRank((rank) => compareBytes(set.member(rank), member) < (skipsEqual ? 1 : 0));
}

/**
 * Parses ZRANGE's options, starting at argument `first`. Older commands such as ZREVRANGE imply the range
 * type and direction by their name, and pass them as `fixed`.
 */
function rangeOptions(
  call: Call,
  first: number,
  fixed?: Pick<RangeOptions, "type" | "isReverse">,
): RangeOptions {
  const options: RangeOptions = {
    type: "rank",
    isReverse: false,
    withScores: false,
    offset: 0,
    limit: -1,
    ...fixed,
  };
  for (let index = first; index < call.count; index++) {
    const word = call.option(index);
    const mayChooseType = fixed === undefined && options.type === "rank";
    if (word === "withscores" && call.spec.name !== "zrangestore") options.withScores = true;
    else if (word === "limit" && index + 2 < call.count) {
      options.offset = Number(call.integer(++index));
      options.limit = Number(call.integer(++index));
    } else if (word === "rev" && fixed === undefined && !options.isReverse) options.isReverse = true;
    else if (word === "byscore" && mayChooseType) options.type = "score";
    else if (word === "bylex" && mayChooseType) options.type = "lex";
    else throw new CommandError(SYNTAX_ERROR);
  }
  if (options.limit !== -1 && options.type === "rank")
    throw new CommandError(
      `${SYNTAX_ERROR}, LIMIT is only supported in combination with either BYSCORE or BYLEX`,
    );
  if (options.withScores && options.type === "lex")
    throw new CommandError(`${SYNTAX_ERROR}, WITHSCORES not supported in combination with BYLEX`);
  return options;
}

/** Returns the indexes of the members in a range, after applying LIMIT, in the order of the reply. */
function select(set: Collection, range: Range, { type, isReverse, offset, limit }: RangeOptions): number[] {
  const [from, to] = range(set);
  const skipped = type === "rank" ? 0 : offset;
  if (skipped < 0) return [];
  const count = Math.min(to - from - skipped, limit < 0 ? to : limit);
  if (!isReverse) return ranksBetween(from + skipped, from + skipped + count);
  return ranksBetween(to - skipped - count, to - skipped).reverse();
}

function rangeCommand(fixed?: Pick<RangeOptions, "type" | "isReverse">): CollectionCommand {
  return {
    run(call, keys) {
      const options = rangeOptions(call, 4, fixed);
      const range = rangeAt(call, 2, options.type, options.isReverse);
      const set = keys.open(1, "sortedSet");
      return listOf(set, select(set, range, options), options.withScores);
    },
  };
}

const zrangestore: CollectionCommand = {
  run(call, keys) {
    const options = rangeOptions(call, 5);
    const range = rangeAt(call, 3, options.type, options.isReverse);
    const source = keys.open(2, "sortedSet");
    const target = Collection.empty("sortedSet");
    const ranks = select(source, range, options);
    for (const rank of options.isReverse ? ranks.reverse() : ranks)
      target.put(source.member(rank), source.payload(rank));
    return keys.replace(1, target);
  },
};

function countCommand(type: RangeType): CollectionCommand {
  return {
    run(call, keys) {
      const [from, to] = rangeAt(call, 2, type)(keys.open(1, "sortedSet"));
      return to - from;
    },
  };
}

function removeRangeCommand(type: RangeType): CollectionCommand {
  return {
    run(call, keys) {
      const range = rangeAt(call, 2, type);
      const set = keys.open(1, "sortedSet");
      const [from, to] = range(set);
      set.removeRanks(from, to);
      if (to > from) keys.save(1, set);
      return to - from;
    },
  };
}

export const RANGE_COMMANDS: CollectionCommands = {
  zrange: rangeCommand(),
  zrevrange: rangeCommand({ type: "rank", isReverse: true }),
  zrangebyscore: rangeCommand({ type: "score", isReverse: false }),
  zrevrangebyscore: rangeCommand({ type: "score", isReverse: true }),
  zrangebylex: rangeCommand({ type: "lex", isReverse: false }),
  zrevrangebylex: rangeCommand({ type: "lex", isReverse: true }),
  zrangestore,
  zcount: countCommand("score"),
  zlexcount: countCommand("lex"),
  zremrangebyrank: removeRangeCommand("rank"),
  zremrangebyscore: removeRangeCommand("score"),
  zremrangebylex: removeRangeCommand("lex"),
};
