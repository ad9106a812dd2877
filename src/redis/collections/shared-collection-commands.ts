// Code shared by hashes, sets and sorted sets: building replies that list members, and the commands that work
// alike on all three types (remove, pick at random, scan). A member's rank is its index in the collection.
//
// Replies contain copies of the members, because the buffer that holds the collection is reused afterwards.

import { type Collection, textOf } from "../../core/collections/collection.ts";
import { type CollectionKind, NO_PAYLOAD } from "../../core/collections/collection-format.ts";
import type { Call } from "../command-call.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { checkPattern, globOf } from "../protocol/glob.ts";
import { PairsReply, type Reply } from "../protocol/reply.ts";
import { ReplyList } from "../protocol/reply-list.ts";
import { formatScore, scoreReply } from "../protocol/scores.ts";
import { type CollectionCommand, editing, nativeEdit } from "./collection-command-runner.ts";

/** Maximum members that SRANDMEMBER and similar commands return for a negative count (allowing repeats). */
const REPEATED_MAX = 262_144;

/** Returns the integers from `from` up to, but not including, `to`, for use as member indexes. */
export function ranksBetween(from: number, to: number): number[] {
  const ranks: number[] = [];
  for (let rank = from; rank < to; rank++) ranks.push(rank);
  return ranks;
}

export function memberAt(collection: Collection, rank: number): Uint8Array {
  return collection.member(rank).slice();
}

/** The hash value or sorted set score of the member at index `rank`; `null` for -1 (member not found). */
export function valueAt(collection: Collection, rank: number): Reply {
  if (rank < 0) return null;
  return collection.kind === "hash" ? collection.payload(rank).slice(1) : scoreReply(collection.score(rank));
}

/** Builds a reply that lists the members at these indexes, with their values or scores if `withValues`. */
export function listOf(collection: Collection, ranks: readonly number[], withValues: boolean): Reply {
  const list = new ReplyList();
  for (const rank of ranks) {
    list.add(memberAt(collection, rank));
    if (withValues) list.add(valueAt(collection, rank));
  }
  return withValues ? new PairsReply(list.items) : list.items;
}

/** Looks up each member named in the request. `convert` turns its index (-1 if absent) into a reply item. */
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

/** Picks `count` distinct random indexes below `size` (Fisher-Yates), or all of them if there are too few. */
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

/** Builds the command that removes members from a collection: HDEL, SREM or ZREM. */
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
 * Builds HSCAN, SSCAN or ZSCAN. The reply has all matching members in one page, as in Redis for small
 * collections. Paging would save nothing, because a collection is stored and read as one value.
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
