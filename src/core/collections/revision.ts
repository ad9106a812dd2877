// A revision is the compare-and-set of a large collection that carries only the difference: an edit that
// contains up to three ordinary edits. They are validated as usual, so a wrong one cannot corrupt the order.
// In the edit, `by` is the expected version, and `ttlMs` is when the result turns stale, or 0 for never.

import { type CollectionEdit, type Content, type Entry, VALUE_FORMAT } from "../messages/values.ts";
import type { Collection } from "./collection.ts";
import {
  type CollectionKind,
  collectionKindOf,
  compareBytes,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
  RecordReader,
  viewOf,
} from "./collection-format.ts";
import { byRanks, packSelection, ranksBetween } from "./selection.ts";

/** The operations of a revision's steps, in the order of their encoded numbers. */
const OPERATIONS = ["remove", "put", "keepRange", "pushFirst", "pushLast"] as const;
const STEPS_MAX = 3;
/** A larger difference is sent as the whole value, so that applying it does not use up a Paxos round. */
const CHANGED_MAX = 16_384;
/** How many ways to align two lists are tried. More than one is needed only if elements repeat. */
const ALIGNMENTS_MAX = 8;

export type Step = readonly [(typeof OPERATIONS)[number], members: Uint8Array];

/** Returns the edit that turns `read` into `write`; `undefined` unless it is under half of `write`'s size. */
export function revisionOf(
  read: Pick<Entry, "format" | "value" | "version">,
  write: Content,
): CollectionEdit | undefined {
  const kind = collectionKindOf(read);
  if (kind === undefined || collectionKindOf(write) !== kind) return undefined;
  const [old, next] = [read.value!, write.value!]; // collections have values
  const steps =
    old === next
      ? []
      : stepsBetween(kind, { before: new Records(kind, old), after: new Records(kind, next) });
  if (steps === undefined) return undefined;
  const revision = revisionWith(kind, steps, { version: read.version, expiresAt: write.expiresAt });
  return 2 * revision.members.length > next.length ? undefined : revision;
}

/** Returns the edit that removes and then puts members, if the collection has the version. */
export function revisionOfMembers(
  kind: CollectionKind,
  changes: MemberChanges,
  entry: Pick<Entry, "version" | "expiresAt">,
): CollectionEdit {
  return revisionWith(kind, stepsOfMembers(kind, changes), entry);
}

type MemberChanges = Readonly<Record<"removed" | "put", readonly MemberRecord[]>>;

export function stepsOfMembers(kind: CollectionKind, { removed, put }: MemberChanges): readonly Step[] {
  return [...stepOf(kind, "remove", removed), ...stepOf(kind, "put", put)];
}

/** Keeps a list's ranks from `from` up to, but not including, `to`. Then pushes elements at both ends. */
export function stepsOfList(
  [from, to]: readonly [number, number],
  { first, last }: Readonly<Record<"first" | "last", readonly Uint8Array[]>>,
): readonly Step[] {
  const recordOf = (element: Uint8Array): MemberRecord => [element, NO_PAYLOAD];
  return [
    ["keepRange", packSelection("list", from < to ? byRanks(from, to - 1) : byRanks(1, 0), 0)],
    ...stepOf("list", "pushFirst", first.map(recordOf)),
    ...stepOf("list", "pushLast", last.map(recordOf)),
  ];
}

interface ChangedPart {
  /** Some members of a collection. Of a list, the elements at one end. */
  readonly before: Collection;
  /** What replaces them; `undefined` for nothing. */
  readonly after: Collection | undefined;
  readonly isFromEnd: boolean;
}

/** Returns the edit that changes a part of the collection, if that has the version. */
export function revisionOfPart(
  { before, after, isFromEnd }: ChangedPart,
  entry: Pick<Entry, "version" | "expiresAt">,
): CollectionEdit {
  const { kind } = before;
  if (kind === "list") return revisionWith(kind, listEndSteps({ before, after, isFromEnd }), entry);
  const removed = ranksBetween(0, before.size)
    .map((rank): MemberRecord => [before.member(rank), NO_PAYLOAD])
    .filter(([member]) => (after?.rankOf(member) ?? -1) < 0);
  const put = ranksBetween(0, after?.size ?? 0).map(
    (rank): MemberRecord => [after!.member(rank), after!.payload(rank)], // it has this rank
  );
  return revisionOfMembers(kind, { removed, put }, entry);
}

/** Replaces the elements from a list's end up to the innermost one that has changed. */
function listEndSteps({ before, after, isFromEnd }: ChangedPart): readonly Step[] {
  const outwards = (list: Collection | undefined): Uint8Array[] => {
    const elements = ranksBetween(0, list?.size ?? 0).map((rank) => list!.member(rank)); // it has this rank
    return isFromEnd ? elements : elements.reverse();
  };
  const [old, next] = [outwards(before), outwards(after)];
  let same = 0;
  while (same < Math.min(old.length, next.length) && compareBytes(old[same]!, next[same]!) === 0) same++;
  const pushed = next.slice(same).map((element): MemberRecord => [element, NO_PAYLOAD]);
  return [
    ["keepRange", packSelection("list", byRanks(old.length - same, -1, isFromEnd), 0)],
    ...stepOf("list", isFromEnd ? "pushLast" : "pushFirst", pushed),
  ];
}

export function revisionWith(
  kind: CollectionKind,
  steps: readonly Step[],
  { version, expiresAt }: Pick<Entry, "version" | "expiresAt">,
): CollectionEdit {
  const members = packRecords(
    kind,
    steps.map(([operation, bytes]) => [Uint8Array.of(OPERATIONS.indexOf(operation)), bytes]),
  );
  return {
    type: "edit",
    operation: "revise",
    members,
    by: version,
    ttlMs: expiresAt,
    metadata: undefined,
  };
}

/** Decodes the edits within a revision; `undefined` if they are malformed. */
export function editsIn(
  revision: CollectionEdit,
  kind: CollectionKind,
): readonly CollectionEdit[] | undefined {
  const reader = new RecordReader(revision.members);
  const starts = reader.starts();
  if (starts === undefined || starts.length > STEPS_MAX) return undefined;
  const edits: CollectionEdit[] = [];
  for (const start of starts) {
    const operation = OPERATIONS[reader.member(start)[0] ?? -1];
    const members = reader.payload(start);
    if (
      operation === undefined ||
      collectionKindOf({ format: VALUE_FORMAT.msgpack, value: members }) !== kind
    )
      return undefined;
    edits.push({ ...revision, operation, members });
  }
  return edits;
}

type Versions = Record<"before" | "after", Records>;

/** Merges the two in rank order. A hash or set appends new members, so any other mismatch is a removal. */
function stepsBetween(kind: CollectionKind, { before, after }: Versions): readonly Step[] | undefined {
  if (before.size === 0 || after.size === 0) return undefined;
  if (kind === "list") return listSteps({ before, after });
  const removed: MemberRecord[] = [];
  const put: MemberRecord[] = [];
  let from = 0;
  let to = 0;
  while (from < before.size || to < after.size) {
    if (removed.length + put.length > CHANGED_MAX) return undefined;
    if (before.equals(from, after, to)) {
      from++;
      to++;
      continue;
    }
    const order =
      to === after.size
        ? -1
        : from === before.size
          ? 1
          : orderOf(kind, { old: before.at(from), next: after.at(to) });
    if (order < 0) removed.push([before.at(from)[0], NO_PAYLOAD]);
    else put.push(after.at(to++));
    if (order <= 0) from++;
  }
  return stepsOfMembers(kind, { removed, put });
}

/** Negative if `old` was removed, positive if `next` was inserted before it, and 0 if `next` replaces it. */
function orderOf(kind: CollectionKind, { old, next }: Record<"old" | "next", MemberRecord>): number {
  const byMember = compareBytes(old[0], next[0]);
  if (kind !== "sortedSet") return byMember === 0 ? 0 : -1;
  return viewOf(old[1]).getFloat64(0) - viewOf(next[1]).getFloat64(0) || byMember;
}

/** Finds a run of elements that both lists have, and that begins one of them. */
function listSteps({ before, after }: Versions): readonly Step[] | undefined {
  let alignments = 0;
  for (let shift = 0; shift < Math.max(before.size, after.size) && alignments < ALIGNMENTS_MAX; shift++) {
    for (const [from, to] of [
      [shift, 0],
      [0, shift + 1],
    ] as const) {
      let length = 0;
      while (before.equals(from + length, after, to + length)) length++;
      if (length > 0) alignments++;
      if (length === 0 || after.size - length > Math.min(length, CHANGED_MAX)) continue;
      const elementAt = (rank: number): Uint8Array => after.at(rank)[0];
      return stepsOfList([from, from + length], {
        first: ranksBetween(0, to).reverse().map(elementAt),
        last: ranksBetween(to + length, after.size).map(elementAt),
      });
    }
  }
  return undefined;
}

function stepOf(kind: CollectionKind, operation: Step[0], records: readonly MemberRecord[]): readonly Step[] {
  return records.length === 0 ? [] : [[operation, packRecords(kind, records)]];
}

/** The records of an encoded collection by rank. Comparing them allocates nothing. */
class Records {
  readonly size: number;
  readonly #reader: RecordReader;
  readonly #starts: Uint32Array;

  /** An invalid collection has no records. */
  constructor(kind: CollectionKind, value: Uint8Array) {
    this.#reader = new RecordReader(value);
    this.#starts = this.#reader.validStarts(kind) ?? new Uint32Array(0);
    this.size = this.#starts.length;
  }

  at(rank: number): MemberRecord {
    const start = this.#starts[rank]!; // callers pass a rank below `size`
    return [this.#reader.member(start), this.#reader.payload(start)];
  }

  /** Whether both ranks exist and hold the same record. */
  equals(rank: number, other: Records, otherRank: number): boolean {
    if (rank >= this.size || otherRank >= other.size) return false;
    const { bytes } = this.#reader;
    const otherBytes = other.#reader.bytes;
    const end = this.#starts[rank + 1] ?? bytes.length;
    // A record contains its lengths, so it cannot be the start of a longer one.
    for (let at = this.#starts[rank]!, otherAt = other.#starts[otherRank]!; at < end; )
      if (bytes[at++] !== otherBytes[otherAt++]) return false;
    return true;
  }
}
