// Partial reads of a collection. A read names the members that it wants (a selection), and the replica that
// holds the collection returns only those. A replica may also return the whole value: it does so for small
// collections, and during a transaction. The reader then selects by itself.
//
// A selection is encoded as records (`collection-format.ts`): one with its type and numbers, then its
// operands. A result is a header of layout 3, its `position` (a double), and a collection of what was found.

import { mix32 } from "../../base/hashing/hash.ts";
import { type Content, VALUE_FORMAT } from "../messages/values.ts";
import { Collection } from "./collection.ts";
import {
  type CollectionKind,
  collectionKindOf,
  compareBytes,
  HEADER_BYTES_MAX,
  headerOf,
  LAYOUTS,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
  RecordReader,
  scorePayload,
  viewOf,
  withHeader,
} from "./collection-format.ts";

/** The encoded selection that returns a collection's outline, without decoding its members. */
export const OUTLINE: Uint8Array = new Uint8Array(0);

/** A transaction fetches a larger collection only in parts (`write/partial-collection.ts`). */
export const WHOLE_BYTES_MAX = 32 * 1024;
/**
 * The encoded selection that returns the outline of a collection above {@link WHOLE_BYTES_MAX}, and any other
 * value whole. It is the only one of its length. Release 0.11.0 takes it for an invalid one.
 */
export const WHOLE_IF_SMALL: Uint8Array = new Uint8Array(2);

/** The types of selection, in the order of their encoded numbers. */
const TYPES = ["members", "rank", "score", "lex", "scan", "random"] as const;
/** Where a range's bound lies: before or after the members equal to it, or at an end of the sorted set. */
const SIDES = ["before", "after", "first", "last"] as const;
const NUMBERS_BYTES = 24;
const FOUND_AT = HEADER_BYTES_MAX + 8;
/** A scan returns a collection of up to this many members as one page, as Redis does for small ones. */
const ONE_PAGE_MAX = 512;

/**
 * | type | selects | `position` of the result |
 * |---|---|---|
 * | `members` | the operands | the first operand's rank, or -1 |
 * | `rank` | the ranks `start` to `count`, inclusive; negative ones count from the end | |
 * | `score`, `lex` | between two bounds, skipping `start`, at most `count` if >= 0 | the range's size |
 * | `scan` | about `count` members from the cursor `start` | the next cursor |
 * | `random` | `count` distinct members, chosen by the seed `start` | |
 */
export interface Selection {
  readonly type: (typeof TYPES)[number];
  readonly operands: readonly MemberRecord[];
  readonly start: number;
  readonly count: number;
  /** Whether a range is counted from the highest rank. */
  readonly isReverse: boolean;
}

export interface Selected {
  /** The selected members, in the collection's order. */
  readonly found: Collection;
  /** The number of members in the whole collection. */
  readonly size: number;
  readonly position: number;
}

export function selectionOf(type: Selection["type"], fields: Partial<Selection> = {}): Selection {
  const { operands = [], start = 0, count = -1, isReverse = false } = fields;
  return { type, operands, start, count, isReverse };
}

export function byMembers(members: readonly Uint8Array[]): Selection {
  return selectionOf("members", { operands: members.map((member) => [member, NO_PAYLOAD]) });
}

/** Like {@link byMembers}, for a reader that uses the member's rank. */
export function byRankOf(member: Uint8Array): Selection {
  return { ...byMembers([member]), start: 1 };
}

/** Whether the reader needs only the members that it names, and the collection's size. */
export function isLookup({ type, start }: Selection): boolean {
  return type === "members" && start === 0;
}

export function byRanks(start: number, stop: number, isReverse = false): Selection {
  return selectionOf("rank", { start, count: stop, isReverse });
}

/** An operand of a `score` or `lex` selection. */
export function boundOf(value: number | Uint8Array, side: (typeof SIDES)[number]): MemberRecord {
  return [typeof value === "number" ? scorePayload(value) : value, Uint8Array.of(SIDES.indexOf(side))];
}

/** @param wallMs The time of the read: hash fields that have expired by then are absent. */
export function packSelection(kind: CollectionKind, selection: Selection, wallMs: number): Uint8Array {
  const { type, operands, start, count, isReverse } = selection;
  const numbers = new Uint8Array(NUMBERS_BYTES);
  const view = viewOf(numbers);
  view.setFloat64(0, start);
  view.setFloat64(8, count);
  view.setFloat64(16, wallMs);
  return packRecords(kind, [[Uint8Array.of(TYPES.indexOf(type), Number(isReverse)), numbers], ...operands]);
}

/** Decodes a selection; `undefined` if it is invalid or meant for another kind of collection. */
export function parseSelection(
  kind: CollectionKind,
  value: Uint8Array,
): readonly [Selection, wallMs: number] | undefined {
  if (collectionKindOf({ format: VALUE_FORMAT.msgpack, value }) !== kind) return undefined;
  const reader = new RecordReader(value);
  const operands: MemberRecord[] = [];
  for (const at of reader.starts() ?? []) operands.push([reader.member(at), reader.payload(at)]);
  const [flags, numbers] = operands.shift() ?? [NO_PAYLOAD, NO_PAYLOAD];
  const type = TYPES[flags[0] ?? TYPES.length];
  if (type === undefined || numbers.length !== NUMBERS_BYTES) return undefined;
  const view = viewOf(numbers);
  const [start, count] = [view.getFloat64(0), view.getFloat64(8)];
  if (!Number.isInteger(start) || !Number.isInteger(count) || (kind === "list" && type !== "rank"))
    return undefined;
  if ((type === "score" || type === "lex") && (kind !== "sortedSet" || operands.length !== 2))
    return undefined;
  if (type === "score" && operands.some(([score]) => score.length !== 8)) return undefined;
  return [{ type, operands, start, count, isReverse: flags[1] === 1 }, view.getFloat64(16)];
}

/** Runs a selection, and encodes the result. */
export function packSelected(collection: Collection, selection: Selection, wallMs: number): Uint8Array {
  const { ranks, cursor } = find(collection, selection, wallMs);
  const distinct = ranks
    .sort((a, b) => a - b)
    .filter((rank, index) => rank !== ranks[index - 1] && isPresent(collection, rank, wallMs));
  const found = collection.encodeRanks(distinct);
  const bytes = new Uint8Array(FOUND_AT + found.length);
  viewOf(bytes).setFloat64(HEADER_BYTES_MAX, cursor);
  bytes.set(found, FOUND_AT);
  const { kind, emptyAt } = collection.header;
  const count = collection.size - collection.countExpired(wallMs);
  return withHeader(bytes, { kind, layout: LAYOUTS.selected, count, byteLength: bytes.length, emptyAt });
}

export function select(collection: Collection, selection: Selection, wallMs: number): Selected {
  const value = packSelected(collection, selection, wallMs);
  return parseSelected({ format: VALUE_FORMAT.msgpack, value })!; // it was just encoded
}

/** Decodes a read's value, without metadata; `undefined` unless it is the result of a selection. */
export function parseSelected({ format, value }: Pick<Content, "format" | "value">): Selected | undefined {
  const header = headerOf({ format, value });
  if (value === undefined || header?.layout !== LAYOUTS.selected) return undefined;
  const found = Collection.open({ format, value: value.subarray(FOUND_AT) });
  return found && { found, size: header.count, position: viewOf(value).getFloat64(HEADER_BYTES_MAX) };
}

/** The ranks of a `rank`, `score` or `lex` selection, and how many there are without its offset and limit. */
export function rangeOf(
  collection: Collection,
  selection: Selection,
): readonly [from: number, to: number, total: number] {
  const { type, operands, start, count, isReverse } = selection;
  if (type !== "score" && type !== "lex") {
    const [from, to] = ranksOf(collection.size, selection);
    return [from, to, to - from];
  }
  const low = rankOfBound(collection, type, operands[0]!);
  const total = Math.max(0, rankOfBound(collection, type, operands[1]!) - low);
  const skipped = start < 0 ? total : Math.min(total, start);
  const taken = Math.min(total - skipped, count < 0 ? total : count);
  const from = low + (isReverse ? total - skipped - taken : skipped);
  return [from, from + taken, total];
}

/**
 * The ranks of a `rank` selection among `size` members: from the first up to, but not including, the second.
 */
export function ranksOf(size: number, { start, count, isReverse }: Selection): readonly [number, number] {
  const from = Math.min(size, Math.max(0, start < 0 ? size + start : start));
  const to = Math.max(from, Math.min(size, (count < 0 ? size + count : count) + 1));
  return isReverse ? [size - to, size - from] : [from, to];
}

/** Returns the integers from `from` up to, but not including, `to`. */
export function ranksBetween(from: number, to: number): number[] {
  const ranks: number[] = [];
  for (let rank = from; rank < to; rank++) ranks.push(rank);
  return ranks;
}

/** Picks `count` distinct ranks below `size`, or all if there are too few (Floyd's sampling). */
export function sampleRanks(size: number, { start: seed, count }: Selection): number[] {
  if (count >= size) return ranksBetween(0, size);
  const ranks = new Set<number>();
  for (let last = size - count; last < size; last++) {
    const rank = (mix32(seed ^ mix32(last)) >>> 0) % (last + 1);
    ranks.add(ranks.has(rank) ? last : rank);
  }
  return [...ranks];
}

function find(collection: Collection, selection: Selection, wallMs: number): ReturnType<Collection["scan"]> {
  const { type, operands, start, count } = selection;
  const { size } = collection;
  if (type === "members") {
    const ranks = operands.map(([member]) => collection.rankOf(member));
    return { ranks, cursor: ranks[0] ?? -1 };
  }
  if (type === "scan")
    return collection.scan(start >>> 0, size <= ONE_PAGE_MAX ? Number.POSITIVE_INFINITY : count);
  if (type === "random") {
    if (collection.countExpired(wallMs) === 0) return { ranks: sampleRanks(size, selection), cursor: 0 };
    const present = ranksBetween(0, size).filter((rank) => isPresent(collection, rank, wallMs));
    return { ranks: sampleRanks(present.length, selection).map((index) => present[index]!), cursor: 0 };
  }
  const [from, to, total] = rangeOf(collection, selection);
  return { ranks: ranksBetween(from, to), cursor: total };
}

function isPresent(collection: Collection, rank: number, wallMs: number): boolean {
  const expiresAt = collection.expiresAt(rank);
  return rank >= 0 && (expiresAt === 0 || expiresAt > wallMs);
}

function rankOfBound(set: Collection, type: "score" | "lex", [value, flags]: MemberRecord): number {
  const side = SIDES[flags[0] ?? 0];
  if (side === "first" || side === "last") return side === "first" ? 0 : set.size;
  const isAfter = side === "after";
  if (type === "lex") return set.firstRank((rank) => compareBytes(set.member(rank), value) < Number(isAfter));
  const score = viewOf(value).getFloat64(0);
  return set.firstRank((rank) => (isAfter ? set.score(rank) <= score : set.score(rank) < score));
}
