// What the commands of hashes, sets and sorted sets share: replies that list members, and the commands that
// differ only in the kind of collection (removal, random members and scans).
//
// Replies contain copies of the members, because the buffer of a value that was read is reused afterwards.

import { type Collection, textOf } from "../../core/collections/collection.ts";
import { type CollectionKind, NO_PAYLOAD } from "../../core/collections/collection-format.ts";
import type { Call } from "../command-call.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { checkPattern, globOf } from "../protocol/glob.ts";
import { PairsReply, type Reply } from "../protocol/reply.ts";
import { ReplyList } from "../protocol/reply-list.ts";
import { formatScore, scoreReply } from "../protocol/scores.ts";
import { type CollectionCommand, editing, nativeEdit } from "./collection-command.ts";

/** The most members, with repeats, that a negative count may request. More would stall the node. */
const REPEATED_MAX = 262_144;

/** The ranks from `from` up to, but not including, `to`. */
export function ranksBetween(from: number, to: number): number[] {
  const ranks: number[] = [];
  for (let rank = from; rank < to; rank++) ranks.push(rank);
  return ranks;
}

export function memberAt(collection: Collection, rank: number): Uint8Array {
  return collection.member(rank).slice();
}

/** The value of a hash field, or the score of a sorted set's member. `null` for rank -1. */
export function valueAt(collection: Collection, rank: number): Reply {
  if (rank < 0) return null;
  return collection.kind === "hash" ? collection.payload(rank).slice(1) : scoreReply(collection.score(rank));
}

/** The members at these ranks, each with its value or score if `withValues` is set. */
export function listOf(collection: Collection, ranks: readonly number[], withValues: boolean): Reply {
  const list = new ReplyList();
  for (const rank of ranks) {
    list.add(memberAt(collection, rank));
    if (withValues) list.add(valueAt(collection, rank));
  }
  return withValues ? new PairsReply(list.items) : list.items;
}

/** Looks up each argument after the key, and replies with what `convert` makes of its rank. */
export function lookUpAll(collection: Collection, call: Call, convert: (rank: number) => Reply): Reply {
  const list = new ReplyList();
  for (const member of call.args.slice(2)) list.add(convert(collection.rankOf(member)));
  return list.items;
}

/** Parses a count that must not be negative. */
export function countAt(call: Call, index: number): number {
  const count = /^(?:0|[1-9]\d{0,18})$/.test(call.word(index)) ? Number(call.word(index)) : -1;
  if (count < 0 || count > 2 ** 63) throw new CommandError("ERR value is out of range, must be positive");
  return count;
}

/** Picks up to `count` different ranks at random (a partial Fisher-Yates shuffle), or all ranks in order. */
export function randomRanks(size: number, count: number): number[] {
  const ranks = ranksBetween(0, size);
  if (count >= size) return ranks;
  for (let index = 0; index < count; index++) {
    const other = index + randomRank(size - index);
    [ranks[index], ranks[other]] = [ranks[other]!, ranks[index]!];
  }
  return ranks.slice(0, count);
}

export function randomRank(size: number): number {
  return Math.floor(Math.random() * size);
}

/** HDEL, SREM and ZREM. */
export function removeCommand(kind: CollectionKind): CollectionCommand {
  return editing(kind, (call) =>
    nativeEdit(
      kind,
      "remove",
      call.args.slice(2).map((member) => [member, NO_PAYLOAD]),
    ),
  );
}

/** HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. `option` is the word that adds values or scores to the reply. */
export function randomCommand(kind: CollectionKind, option?: string): CollectionCommand {
  return {
    run(call, keys) {
      if (call.count === 2) {
        const collection = keys.open(1, kind);
        return collection.size === 0 ? null : memberAt(collection, randomRank(collection.size));
      }
      if (call.count > 3 && option === undefined) throw new CommandError(SYNTAX_ERROR);
      const count = Number(call.integer(2));
      const withValues = call.count > 3;
      if (call.count > 4 || (withValues && call.option(3) !== option)) throw new CommandError(SYNTAX_ERROR);
      if (count < -REPEATED_MAX)
        throw new CommandError(`ERR value is out of range: a count must be at least -${REPEATED_MAX}`);
      const collection = keys.open(1, kind);
      const { size } = collection;
      const ranks =
        count >= 0 || size === 0
          ? randomRanks(size, Math.abs(count))
          : Array.from({ length: -count }, () => randomRank(size));
      return listOf(collection, ranks, withValues);
    },
  };
}

/**
 * HSCAN, SSCAN and ZSCAN. They return all matching members at once, as Redis does for small collections: each
 * page would have to read the whole value again.
 */
export function scanCommand(kind: CollectionKind): CollectionCommand {
  return {
    run(call, keys) {
      if (!/^\d{1,20}$/.test(call.word(2))) throw new CommandError("ERR invalid cursor");
      const collection = keys.open(1, kind);
      if (collection.size === 0) return ["0", []];
      const { matches, withValues } = scanOptions(call, kind);
      const items: Reply[] = [];
      for (let rank = 0; rank < collection.size; rank++) {
        if (matches?.(textOf(collection.member(rank))) === false) continue;
        items.push(memberAt(collection, rank));
        if (withValues)
          items.push(kind === "hash" ? valueAt(collection, rank) : formatScore(collection.score(rank)));
      }
      return ["0", items];
    },
  };
}

interface ScanOptions {
  matches: ((text: string) => boolean) | undefined;
  withValues: boolean;
}

function scanOptions(call: Call, kind: CollectionKind): ScanOptions {
  const options: ScanOptions = { matches: undefined, withValues: kind !== "set" };
  for (let index = 3; index < call.count; index++) {
    const word = call.option(index);
    if (word === "novalues" && kind === "hash") options.withValues = false;
    else if (word === "match") {
      checkPattern(call.request.at(++index));
      options.matches = globOf(call.word(index));
    } else if (word !== "count" || call.integer(++index) < 1n) throw new CommandError(SYNTAX_ERROR);
  }
  return options;
}
