// The sorted set commands on a range of members: by rank, by score, or by the members' bytes (lexicographic).

import { type MemberRecord, NO_PAYLOAD } from "../../core/collections/collection-format.ts";
import { boundOf, byRanks, type Selection, select, selectionOf } from "../../core/collections/selection.ts";
import type { Call } from "../calls/command-call.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { parseScoreBound } from "../protocol/scores.ts";
import {
  type CollectionCommand,
  type CollectionCommands,
  editing,
  nativeEdit,
  type ReadCommand,
} from "./collection-command-runner.ts";
import { allRanks, listOf } from "./shared-collection-commands.ts";

type RangeType = "rank" | "score" | "lex";

interface RangeOptions {
  type: RangeType;
  isReverse: boolean;
  withScores: boolean;
  offset: number;
  /** Maximum number of members to return (the LIMIT option). Negative means no limit. */
  limit: number;
}

/** Parses a range's two bounds, at arguments `index` and `index + 1`. If reversed, the upper one is first. */
function rangeAt(call: Call, index: number, options: Partial<RangeOptions>): Selection {
  const { type = "rank", isReverse = false, offset: start = 0, limit: count = -1 } = options;
  if (type === "rank")
    return byRanks(Number(call.integer(index)), Number(call.integer(index + 1)), isReverse);
  const parse = type === "score" ? scoreBound : lexBound;
  const lower = parse(call.request.at(isReverse ? index + 1 : index), false);
  const upper = parse(call.request.at(isReverse ? index : index + 1), true);
  return selectionOf(type, { operands: [lower, upper], start, count, isReverse });
}

function scoreBound(argument: Buffer, isUpper: boolean): MemberRecord {
  const text = argument.toString("latin1");
  const isExclusive = text.startsWith("(");
  const score = parseScoreBound(isExclusive ? text.slice(1) : text);
  if (score === undefined) throw new CommandError("ERR min or max is not a float");
  return boundOf(score, isUpper === isExclusive ? "before" : "after");
}

function lexBound(argument: Buffer, isUpper: boolean): MemberRecord {
  const sign = argument.toString("latin1", 0, 1);
  if (argument.length === 1 && (sign === "-" || sign === "+"))
    return boundOf(NO_PAYLOAD, sign === "-" ? "first" : "last");
  if (sign !== "(" && sign !== "[") throw new CommandError("ERR min or max not valid string range item");
  return boundOf(argument.subarray(1), isUpper === (sign === "(") ? "before" : "after");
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

function rangeCommand(fixed?: Pick<RangeOptions, "type" | "isReverse">): ReadCommand {
  return {
    kind: "sortedSet",
    query(call) {
      const options = rangeOptions(call, 4, fixed);
      const { isReverse, withScores } = options;
      return [
        rangeAt(call, 2, options),
        ({ found }) => listOf(found, isReverse ? allRanks(found).reverse() : allRanks(found), withScores),
      ];
    },
  };
}

const zrangestore: CollectionCommand = {
  run(call, keys) {
    const range = rangeAt(call, 3, rangeOptions(call, 5));
    return keys.replace(1, select(keys.open(2, "sortedSet"), range, keys.wallMs).found);
  },
};

function countCommand(type: RangeType): ReadCommand {
  return {
    kind: "sortedSet",
    query: (call) => [rangeAt(call, 2, { type, limit: 0 }), ({ position }) => position],
  };
}

function removeRangeCommand(type: RangeType): CollectionCommand {
  return editing("sortedSet", (call) => nativeEdit("sortedSet", "removeRange", rangeAt(call, 2, { type })));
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
