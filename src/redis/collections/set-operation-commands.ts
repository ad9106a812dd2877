// Unions, intersections and differences of sets and sorted sets: SUNION, ZINTERSTORE and their families. The
// sorted set commands also accept sets, whose members have the score 1.

import { Collection } from "../../core/collections/collection.ts";
import { compareBytes, NO_PAYLOAD, scorePayload } from "../../core/collections/collection-format.ts";
import { ranksBetween } from "../../core/collections/selection.ts";
import type { Call } from "../calls/command-call.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { SetReply } from "../protocol/reply.ts";
import { requireScore } from "../protocol/scores.ts";
import type { CollectionCommand, CollectionCommands, CommandKeys } from "./collection-command-runner.ts";
import { allRanks, listOf, memberAt, positiveAt } from "./shared-collection-commands.ts";
import { checkTotalSize } from "./source-size-limit.ts";

type Operation = "union" | "inter" | "diff";
/** What a command does with the result: returns its members, stores them, or counts them. */
type Output = "reply" | "store" | "count";
type Aggregate = (total: number, score: number) => number;

interface Source {
  readonly collection: Collection;
  weight: number;
}

/** The result of an operation: a set, and the score of each member by rank. It has no object per member. */
interface Combined {
  readonly members: Collection;
  readonly scores: number[];
}

interface Options {
  aggregate: Aggregate;
  withScores: boolean;
  /** The LIMIT option: SINTERCARD and ZINTERCARD stop counting at this number. 0 means no limit. */
  limit: number;
}

/** As in Redis, Infinity plus -Infinity and Infinity times 0 give 0. A negative zero keeps its sign. */
const zeroIfNaN = (score: number): number => (Number.isNaN(score) ? 0 : score);
const sum: Aggregate = (total, score) => zeroIfNaN(total + score);
const AGGREGATES: ReadonlyMap<string, Aggregate> = new Map([
  ["sum", sum],
  ["min", (total, score) => (score < total ? score : total)],
  ["max", (total, score) => (score > total ? score : total)],
]);

function combine(operation: Operation, sources: readonly Source[], aggregate: Aggregate = sum): Combined {
  if (operation === "diff") return difference(sources);
  // Combine the smallest set first, as Redis does. The order affects the rounding of summed scores.
  const ordered = sources.toSorted((a, b) => a.collection.size - b.collection.size);
  return operation === "union" ? union(ordered, aggregate) : intersection(ordered, aggregate);
}

function weightedScore({ collection, weight }: Source, rank: number): number {
  return collection.kind === "set" ? weight : weight * collection.score(rank);
}

/** The members of the source to which `scoreOf` gives a score. */
function filter({ collection }: Source, scoreOf: (rank: number) => number | undefined): Combined {
  const scores: number[] = [];
  const members = Collection.empty("set");
  for (let rank = 0; rank < collection.size; rank++) {
    const score = scoreOf(rank);
    if (score !== undefined) members.insert(scores.push(score) - 1, collection.member(rank), NO_PAYLOAD);
  }
  return { members, scores };
}

function union(sources: readonly Source[], aggregate: Aggregate): Combined {
  const scores: number[] = [];
  const bytes = sources.reduce((total, { collection }) => total + collection.byteLength, 0);
  const members = Collection.empty("set", bytes);
  for (const source of sources)
    for (let rank = 0; rank < source.collection.size; rank++) {
      const member = source.collection.member(rank);
      const score = zeroIfNaN(weightedScore(source, rank));
      const known = members.rankOf(member);
      if (known < 0) members.insert(scores.push(score) - 1, member, NO_PAYLOAD);
      else scores[known] = aggregate(scores[known]!, score);
    }
  return { members, scores };
}

function intersection([smallest, ...others]: readonly Source[], aggregate: Aggregate): Combined {
  return filter(smallest!, (rank) => {
    const member = smallest!.collection.member(rank);
    let score = zeroIfNaN(weightedScore(smallest!, rank));
    for (const source of others) {
      const found = source.collection.rankOf(member);
      if (found < 0) return undefined;
      score = aggregate(score, weightedScore(source, found));
    }
    return score;
  });
}

function difference([first, ...others]: readonly Source[]): Combined {
  const isExcluded = new Uint8Array(first!.collection.size);
  for (const { collection } of others)
    for (let rank = 0; rank < collection.size; rank++) {
      const found = first!.collection.rankOf(collection.member(rank));
      if (found >= 0) isExcluded[found] = 1;
    }
  return filter(first!, (rank) => (isExcluded[rank] === 1 ? undefined : weightedScore(first!, rank)));
}

function openSources(keys: CommandKeys, indexes: readonly number[], kind: "set" | "sortedSet"): Source[] {
  const collections = indexes.map((index) => keys.open(index, kind, "set"));
  checkTotalSize(
    collections.map(({ header }) => header),
    keys.limits.bytesMax,
  );
  return collections.map((collection) => ({ collection, weight: 1 }));
}

function setCommand(operation: Operation, output: "reply" | "store"): CollectionCommand {
  return {
    run(call, keys) {
      const indexes = ranksBetween(output === "store" ? 2 : 1, call.count);
      const { members } = combine(operation, openSources(keys, indexes, "set"));
      if (output === "store") return keys.replace(1, members);
      return new SetReply(allRanks(members).map((rank) => memberAt(members, rank)));
    },
  };
}

const sintercard: CollectionCommand = {
  run(call, keys) {
    const end = 2 + positiveAt(call, 1, "numkeys");
    if (end > call.count) throw new CommandError("ERR Number of keys can't be greater than number of args");
    const { limit } = optionsOf(call, end, { sources: [], operation: "inter", output: "count" });
    return limited(combine("inter", openSources(keys, ranksBetween(2, end), "set")).members.size, limit);
  },
};

function limited(count: number, limit: number): number {
  return limit === 0 ? count : Math.min(count, limit);
}

function sortedSetCommand(operation: Operation, output: Output): CollectionCommand {
  return {
    run(call, keys) {
      const first = output === "store" ? 3 : 2;
      const end = first + Number(call.integer(first - 1));
      if (end <= first)
        throw new CommandError(`ERR at least 1 input key is needed for '${call.spec.name}' command`);
      if (end > call.count) throw new CommandError(SYNTAX_ERROR);
      const sources = openSources(keys, ranksBetween(first, end), "sortedSet");
      const { aggregate, withScores, limit } = optionsOf(call, end, { sources, operation, output });
      const result = combine(operation, sources, aggregate);
      if (output === "count") return limited(result.members.size, limit);
      // Only a reply can hold -0: adding 0 removes the sign.
      const scores = output === "store" ? result.scores.map((score) => score + 0) : result.scores;
      const set = sortedSetOf({ members: result.members, scores });
      return output === "store" ? keys.replace(1, set) : listOf(set, allRanks(set), withScores);
    },
  };
}

function sortedSetOf({ members, scores }: Combined): Collection {
  const set = Collection.empty(
    "sortedSet",
    members.byteLength + Float64Array.BYTES_PER_ELEMENT * members.size,
  );
  const order = (a: number, b: number): number =>
    scores[a] === scores[b] ? compareBytes(members.member(a), members.member(b)) : scores[a]! - scores[b]!;
  for (const rank of allRanks(members).sort(order))
    set.insert(set.size, members.member(rank), scorePayload(scores[rank]!));
  return set;
}

/** Parses options such as WEIGHTS and LIMIT from argument `first` on. Stores the weights in `sources`. */
function optionsOf(
  call: Call,
  first: number,
  { sources, operation, output }: { sources: readonly Source[]; operation: Operation; output: Output },
): Options {
  const options: Options = { aggregate: sum, withScores: false, limit: 0 };
  const hasScores = operation !== "diff" && output !== "count";
  for (let index = first; index < call.count; index++) {
    const word = call.option(index);
    if (word === "weights" && hasScores && index + sources.length < call.count) {
      for (const source of sources)
        source.weight = requireScore(call.word(++index), "ERR weight value is not a float");
    } else if (word === "aggregate" && hasScores && AGGREGATES.has(call.option(index + 1))) {
      options.aggregate = AGGREGATES.get(call.option(++index))!;
    } else if (word === "limit" && output === "count") {
      options.limit = Number(parseInt64(call.word(++index)) ?? -1);
      if (options.limit < 0) throw new CommandError("ERR LIMIT can't be negative");
    } else if (word === "withscores" && output === "reply") options.withScores = true;
    else throw new CommandError(SYNTAX_ERROR);
  }
  return options;
}

export const SET_OPERATION_COMMANDS: CollectionCommands = {
  sunion: setCommand("union", "reply"),
  sinter: setCommand("inter", "reply"),
  sdiff: setCommand("diff", "reply"),
  sunionstore: setCommand("union", "store"),
  sinterstore: setCommand("inter", "store"),
  sdiffstore: setCommand("diff", "store"),
  sintercard,
  zunion: sortedSetCommand("union", "reply"),
  zinter: sortedSetCommand("inter", "reply"),
  zdiff: sortedSetCommand("diff", "reply"),
  zunionstore: sortedSetCommand("union", "store"),
  zinterstore: sortedSetCommand("inter", "store"),
  zdiffstore: sortedSetCommand("diff", "store"),
  zintercard: sortedSetCommand("inter", "count"),
};
