// Unions, intersections and differences of sets and sorted sets: SUNION, ZINTERSTORE and their families. The
// sorted set commands also accept sets, whose members have the score 1.

import { Collection, textOf } from "../../core/collections/collection.ts";
import { compareBytes, NO_PAYLOAD, scorePayload } from "../../core/collections/collection-format.ts";
import type { Call } from "../command-call.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { PairsReply, SetReply } from "../protocol/reply.ts";
import { requireScore, scoreReply } from "../protocol/scores.ts";
import type { CollectionCommand, CollectionCommands, CommandKeys } from "./collection-command-runner.ts";
import { ranksBetween } from "./shared-collection-commands.ts";
import { positiveAt } from "./sorted-set-commands.ts";

type Operation = "union" | "inter" | "diff";
/** What a command does with the result: returns its members, stores them, or counts them. */
type Output = "reply" | "store" | "count";
type Aggregate = (total: number, score: number) => number;

interface Source {
  readonly collection: Collection;
  weight: number;
}

interface Scored {
  readonly member: Uint8Array;
  score: number;
}

interface Options {
  aggregate: Aggregate;
  withScores: boolean;
  /** The LIMIT option: SINTERCARD and ZINTERCARD stop counting at this number. 0 means no limit. */
  limit: number;
}

/** Adds two scores. As in Redis, Infinity plus -Infinity gives 0 instead of NaN. */
const sum: Aggregate = (total, score) => total + score || 0;
const AGGREGATES: ReadonlyMap<string, Aggregate> = new Map([
  ["sum", sum],
  ["min", (total, score) => (score < total ? score : total)],
  ["max", (total, score) => (score > total ? score : total)],
]);

function combine(operation: Operation, sources: readonly Source[], aggregate: Aggregate = sum): Scored[] {
  if (operation === "diff") return difference(sources);
  // Combine the smallest set first, as Redis does. The order affects the rounding of summed scores.
  const ordered = sources.toSorted((a, b) => a.collection.size - b.collection.size);
  return operation === "union" ? union(ordered, aggregate) : intersection(ordered, aggregate);
}

function weightedScore({ collection, weight }: Source, rank: number): number {
  return collection.kind === "set" ? weight : weight * collection.score(rank);
}

function membersOf(source: Source): Scored[] {
  const { collection } = source;
  return ranksBetween(0, collection.size).map((rank) => ({
    member: collection.member(rank),
    score: weightedScore(source, rank) || 0,
  }));
}

function union(sources: readonly Source[], aggregate: Aggregate): Scored[] {
  const found = new Map<string, Scored>();
  for (const scored of sources.flatMap(membersOf)) {
    const text = textOf(scored.member);
    const known = found.get(text);
    if (known === undefined) found.set(text, scored);
    else known.score = aggregate(known.score, scored.score);
  }
  return [...found.values()];
}

function intersection([smallest, ...others]: readonly Source[], aggregate: Aggregate): Scored[] {
  return membersOf(smallest!).filter((scored) =>
    others.every((source) => {
      const rank = source.collection.rankOf(scored.member);
      if (rank >= 0) scored.score = aggregate(scored.score, weightedScore(source, rank));
      return rank >= 0;
    }),
  );
}

function difference([first, ...others]: readonly Source[]): Scored[] {
  const excluded = new Set(others.flatMap(membersOf).map(({ member }) => textOf(member)));
  return membersOf(first!).filter(({ member }) => !excluded.has(textOf(member)));
}

function openSets(keys: CommandKeys, from: number, to: number): Source[] {
  return ranksBetween(from, to).map((index) => ({ collection: keys.open(index, "set"), weight: 1 }));
}

function setCommand(operation: Operation, output: "reply" | "store"): CollectionCommand {
  return {
    run(call, keys) {
      const result = combine(operation, openSets(keys, output === "store" ? 2 : 1, call.count));
      if (output === "reply") return new SetReply(result.map(({ member }) => member.slice()));
      const target = Collection.empty("set");
      for (const { member } of result) target.put(member, NO_PAYLOAD);
      return keys.replace(1, target);
    },
  };
}

const sintercard: CollectionCommand = {
  run(call, keys) {
    const end = 2 + positiveAt(call, 1, "numkeys");
    if (end > call.count) throw new CommandError("ERR Number of keys can't be greater than number of args");
    const { limit } = optionsOf(call, end, { sources: [], operation: "inter", output: "count" });
    return limited(combine("inter", openSets(keys, 2, end)).length, limit);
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
      const sources = ranksBetween(first, end).map((index) => ({
        collection: keys.open(index, "sortedSet", "set"),
        weight: 1,
      }));
      const { aggregate, withScores, limit } = optionsOf(call, end, { sources, operation, output });
      const result = combine(operation, sources, aggregate);
      if (output === "count") return limited(result.length, limit);
      result.sort((a, b) => (a.score === b.score ? compareBytes(a.member, b.member) : a.score - b.score));
      if (output === "store") return keys.replace(1, sortedSetOf(result));
      if (!withScores) return result.map(({ member }) => member.slice());
      return new PairsReply(result.flatMap(({ member, score }) => [member.slice(), scoreReply(score)]));
    },
  };
}

function sortedSetOf(members: readonly Scored[]): Collection {
  const set = Collection.empty("sortedSet");
  for (const { member, score } of members) set.put(member, scorePayload(score));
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
