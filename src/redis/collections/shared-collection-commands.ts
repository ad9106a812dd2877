// Code shared by the kinds of collection: building replies that list members, and the commands that work
// alike on several kinds (remove, pick at random, scan). A member's rank is its index in the collection.
//
// Replies contain copies of the members, because the buffer that holds the collection is reused afterwards.

import { type Collection, textOf } from "../../core/collections/collection.ts";
import type { MemberRecord } from "../../core/collections/collection-format.ts";
import { type CollectionKind, fieldOf, NO_PAYLOAD } from "../../core/collections/collection-format.ts";
import {
  byMembers,
  byRanks,
  ranksBetween,
  type Selection,
  selectionOf,
} from "../../core/collections/selection.ts";
import type { CollectionEdit } from "../../core/messages/values.ts";
import type { Call } from "../calls/command-call.ts";
import { CommandError, limitError, replyToError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { checkPattern, globOf } from "../protocol/glob.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { NULL_ARRAY, PairsReply, type Reply } from "../protocol/reply.ts";
import { ReplyList } from "../protocol/reply-list.ts";
import { formatScore, scoreReply } from "../protocol/scores.ts";
import {
  type CollectionCommand,
  editing,
  nativeEdit,
  type Part,
  type ReadCommand,
} from "./collection-command-runner.ts";

/** Maximum members that SRANDMEMBER and similar commands return for a negative count (allowing repeats). */
const REPEATED_MAX = 262_144;

/** ASCII up to this length goes into a reply as a string, which takes a fifth of a byte array's memory. */
const TEXT_BYTES_MAX = 256;

function copyOf(bytes: Uint8Array): Uint8Array | string {
  if (bytes.length > TEXT_BYTES_MAX) return bytes.slice();
  for (const byte of bytes) if (byte >= 0x80) return bytes.slice();
  return textOf(bytes);
}

export function memberAt(collection: Collection, rank: number): Reply {
  return copyOf(collection.member(rank));
}

export function allRanks({ size }: Collection): number[] {
  return ranksBetween(0, size);
}

/** Builds a command that reads the members that its arguments name. `found` has those that exist. */
export function readingMembers(
  kind: CollectionKind,
  read: (found: Collection, call: Call) => Reply,
): ReadCommand {
  return { kind, query: (call) => [byMembers(call.args.slice(2)), ({ found }) => read(found, call)] };
}

export function readingAll(kind: CollectionKind, read: (collection: Collection) => Reply): ReadCommand {
  return { kind, query: () => [byRanks(0, -1), ({ found }) => read(found)] };
}

export function sizeCommand(kind: CollectionKind): ReadCommand {
  return { kind, query: () => [byRanks(1, 0), ({ size }) => size] };
}

/** The hash value or sorted set score of the member at index `rank`; `null` for -1 (member not found). */
export function valueAt(collection: Collection, rank: number): Reply {
  if (rank < 0) return null;
  return collection.kind === "hash"
    ? copyOf(fieldOf(collection.payload(rank)).value)
    : scoreReply(collection.score(rank));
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

/** The count of a command such as LPOP; `undefined` if it has too many arguments. */
export function popCountOf(call: Call): number | undefined {
  if (call.count > 3) return undefined;
  return call.count === 3 ? countAt(call, 2) : 1;
}

/** The members that a command such as LPOP takes from one end. */
export function poppedPart(call: Call, kind: CollectionKind, isFromEnd: boolean): Part | undefined {
  const count = popCountOf(call);
  // A count of 0 needs a member too, to tell that the key exists.
  return count === undefined ? undefined : { kind, selection: byRanks(0, Math.max(1, count) - 1, isFromEnd) };
}

export function namedPart(kind: CollectionKind, members: readonly Uint8Array[]): Part {
  return { kind, selection: byMembers(members) };
}

export function atRandom(count: number): Selection {
  return selectionOf("random", { start: randomRank(2 ** 32), count });
}

function randomRank(size: number): number {
  return Math.floor(Math.random() * size);
}

/** Builds a command that adds or removes the members that its arguments name, such as SADD or HDEL. */
export function memberCommand(
  kind: CollectionKind,
  operation: CollectionEdit["operation"],
): CollectionCommand {
  const recordOf = (member: Uint8Array): MemberRecord => [member, NO_PAYLOAD];
  return editing(kind, ({ args }) => nativeEdit(kind, operation, args.slice(2).map(recordOf)));
}

/** Builds ZMPOP or LMPOP, which pop from the first of their keys that exists. */
export function multiPopCommand<E extends string>(
  kind: CollectionKind,
  ends: readonly [first: E, last: E],
  popFrom: (collection: Collection, end: E, count: number) => Reply,
): CollectionCommand {
  const parse = (call: Call): { readonly endAt: number; readonly end: E; readonly count: number } => {
    const endAt = 2 + positiveAt(call, 1, "numkeys");
    const end = ends.find((each) => each === call.option(endAt));
    if (end === undefined) throw new CommandError(SYNTAX_ERROR);
    const hasCount = call.count > endAt + 2 && call.option(endAt + 1) === "count";
    const count = hasCount ? positiveAt(call, endAt + 2, "count") : 1;
    if (call.count !== endAt + (hasCount ? 3 : 1)) throw new CommandError(SYNTAX_ERROR);
    return { endAt, end, count };
  };
  return {
    part(call) {
      const { end, count } = parse(call);
      return { kind, selection: byRanks(0, count - 1, end === ends[1]) };
    },
    run(call, keys) {
      const { endAt, end, count } = parse(call);
      for (let index = 2; index < endAt; index++) {
        const collection = keys.open(index, kind);
        if (collection.size === 0) continue;
        const popped = popFrom(collection, end, count);
        keys.save(index, collection);
        return [Buffer.from(call.args[index]!), popped];
      }
      return NULL_ARRAY;
    },
  };
}

/** Parses a positive integer argument. `name` is what the error message calls the argument. */
export function positiveAt(call: Call, index: number, name: string): number {
  const value = parseInt64(call.word(index)) ?? 0n;
  if (value < 1n) throw new CommandError(`ERR ${name} should be greater than 0`);
  return Number(value);
}

/** HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. `option` is the word that adds values or scores to the reply. */
export function randomCommand(kind: CollectionKind, option?: string): ReadCommand {
  return {
    kind,
    query(call) {
      if (call.count === 2)
        return [atRandom(1), ({ found }) => (found.size === 0 ? null : memberAt(found, 0))];
      if (call.count > 3 && option === undefined) throw new CommandError(SYNTAX_ERROR);
      const count = Number(call.integer(2));
      const withValues = call.count > 3;
      if (call.count > 4 || (withValues && call.option(3) !== option)) throw new CommandError(SYNTAX_ERROR);
      if (count < -REPEATED_MAX)
        throw limitError(`ERR value is out of range: a count must be at least -${REPEATED_MAX}`);
      return [
        atRandom(Math.abs(count)),
        ({ found, size }) => listOf(found, draw(found.size, { count, size }), withValues),
      ];
    },
  };
}

/** Draws ranks from a random sample. A negative count repeats them as `size` members would. */
function draw(sampled: number, { count, size }: { count: number; size: number }): number[] {
  const ranks = ranksBetween(0, sampled);
  let used = 0;
  return Array.from({ length: count < 0 && size > 0 ? -count : sampled }, () => {
    const drawn = count < 0 ? randomRank(size) : used;
    if (drawn < used) return ranks[drawn]!;
    const other = used + randomRank(sampled - used);
    [ranks[used], ranks[other]] = [ranks[other]!, ranks[used]!];
    return ranks[used++]!;
  });
}

/** Builds HSCAN, SSCAN or ZSCAN. The cursor is a member's hash, so any node can continue a scan. */
export function scanCommand(kind: CollectionKind): ReadCommand {
  return {
    kind,
    query(call) {
      if (!/^\d{1,20}$/.test(call.word(2))) throw new CommandError("ERR invalid cursor");
      try {
        const options = scanOptions(call, kind);
        const selection = selectionOf("scan", { start: Number(call.word(2)), count: options.count });
        return [selection, ({ found, position }) => [String(position), pageOf(found, options)]];
      } catch (error) {
        // As in Redis, invalid options are an error only if the key exists.
        const refusal = replyToError(error);
        return [byMembers([]), ({ size }) => (size === 0 ? ["0", []] : refusal)];
      }
    },
  };
}

function pageOf(found: Collection, { matches, withValues }: ScanOptions): Reply {
  const items: Reply[] = [];
  for (let rank = 0; rank < found.size; rank++) {
    if (matches?.(textOf(found.member(rank))) === false) continue;
    items.push(memberAt(found, rank));
    if (withValues) items.push(found.kind === "hash" ? valueAt(found, rank) : formatScore(found.score(rank)));
  }
  return items;
}

interface ScanOptions {
  matches: ((text: string) => boolean) | undefined;
  withValues: boolean;
  count: number;
}

function scanOptions(call: Call, kind: CollectionKind): ScanOptions {
  const options: ScanOptions = { matches: undefined, withValues: kind !== "set", count: 10 };
  for (let index = 3; index < call.count; index++) {
    const word = call.option(index);
    if (word === "novalues" && kind === "hash") options.withValues = false;
    else if (word === "match") {
      checkPattern(call.request.at(++index));
      options.matches = globOf(call.word(index));
    } else if (word === "count" && call.integer(++index) > 0n) options.count = Number(call.integer(index));
    else throw new CommandError(SYNTAX_ERROR);
  }
  return options;
}
