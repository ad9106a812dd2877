// A decoded hash, set, sorted set or list that can be read, changed and encoded again. It allocates no object
// per member. Instead it keeps the encoded bytes, appends new records to a copy of them, and tracks their
// order in typed arrays. Decoding and encoding take linear time; a lookup or a change does not.
//
// Invariants:
// 1. A record's ID is its position in `#starts`. IDs are assigned in insertion order.
// 2. `#order` holds the members' IDs in rank order: by score in a sorted set, by ID in a hash or a set.
// 3. Only `rollback` frees bytes for reuse, so other members and payloads that were returned stay valid.

import { asciiText } from "../../base/text/utf8.ts";
import { type Content, VALUE_FORMAT } from "../messages/values.ts";
import {
  COLLECTION_BYTES_DEFAULT,
  type CollectionKind,
  collectionKindOf,
  compareBytes,
  type Header,
  headerBytes,
  LAYOUTS,
  type MemberRecord,
  memberHash,
  NO_PAYLOAD,
  packHeader,
  RecordReader,
  recordBytes,
  writeRecord,
} from "./collection-format.ts";
import { MemberIndex } from "./member-index.ts";
import { grown, RankList } from "./rank-list.ts";
import { RecordSource } from "./record-source.ts";
import { bytesOfSource, type ValueSource } from "./value-source.ts";

/** The kinds of change. Patches use these numbers (`collection-patch.ts`). */
export const STEP = { remove: 0, insert: 1, replace: 2 } as const;

/** After this many linear searches, a lookup index is built. Building it costs about as much as they did. */
const SEARCHES_MAX = 8;
/** They end earlier at this many members in all, because one batch of edits may make all of them. */
const SEARCHED_MEMBERS_MAX = 1_048_576;
/**
 * From this size on, a buffer is allocated for the largest collection, because growing it would stall the
 * node. The system commits only the pages that are written.
 */
const RESERVING_BYTES_MIN = 16 * 1024 * 1024;
/** `textOf` converts a long member to a string in chunks of this many bytes. */
const TEXT_CHUNK_BYTES = 4_096;
/** See {@link Collection.isSparse}. */
const SPARSE_FACTOR = 1.5;
/** The memory of a record's offset, rank and index entry, with the arrays' spare room. */
const BYTES_PER_ID = 24;
/** The numbers that the journal has for a change: its step, the rank, the ID, and the old and new offsets. */
const JOURNAL_WIDTH = 5;

/** A mutable collection. Members are addressed by rank, from 0 to `size - 1`. */
export class Collection {
  readonly kind: CollectionKind;
  #reader: RecordReader;
  /** How many bytes of the collection's buffer are in use. The rest is room for new members. */
  #usedBytes: number;
  /** The total size of the members' records. */
  #recordBytes: number;
  #starts: Uint32Array;
  #idCount: number;
  readonly #order: RankList;
  /** The IDs of the hash fields that expire, by expiry time and then by ID. */
  readonly #expiring: RankList;
  #searches = 0;
  /** Built on demand. It has the members of the first `#indexedCount` ranks. */
  #index: MemberIndex | undefined;
  #indexedCount = 0;
  /** The changes since the outermost {@link begin}. */
  readonly #journal: number[] = [];
  readonly #savepoints: (readonly [journalLength: number, usedBytes: number, idCount: number])[] = [];

  private constructor(kind: CollectionKind, reader: RecordReader, starts: Uint32Array) {
    this.kind = kind;
    this.#reader = reader;
    this.#usedBytes = reader.bytes.length;
    this.#recordBytes = this.#usedBytes - (starts[0] ?? this.#usedBytes);
    this.#starts = starts;
    this.#idCount = starts.length;
    const ids = new Uint32Array(starts.length);
    const expiring: number[] = [];
    for (let id = 0; id < ids.length; id++) {
      ids[id] = id;
      if (this.#expiryOf(id) !== 0) expiring.push(id);
    }
    this.#order = new RankList(ids);
    expiring.sort((a, b) => this.#expiryOf(a) - this.#expiryOf(b));
    this.#expiring = new RankList(new Uint32Array(expiring));
  }

  /** @param capacityBytes Room for records. Growing to that size would allocate five times as much. */
  static empty(kind: CollectionKind, capacityBytes = 0): Collection {
    const collection = new Collection(kind, new RecordReader(NO_PAYLOAD), new Uint32Array(0));
    if (capacityBytes > 0) collection.#reader = new RecordReader(new Uint8Array(capacityBytes));
    return collection;
  }

  /**
   * Decodes a stored value, whose metadata header must have been removed. Never modifies the value's bytes.
   * Returns `undefined` if the value is not a valid collection.
   *
   * @param spareBytes How many bytes after the value it may use for new members, instead of making a copy.
   */
  static open(content: Pick<Content, "format" | "value">, spareBytes = 0): Collection | undefined {
    const kind = collectionKindOf(content);
    if (kind === undefined) return undefined;
    const reader = new RecordReader(content.value!); // a collection has a value
    const starts = reader.validStarts(kind);
    const collection = starts && new Collection(kind, reader, starts);
    // The header is longer if a field expires, and only then.
    const { buffer, byteOffset, length } = reader.bytes;
    if (collection?.byteLength !== length) return undefined;
    if (spareBytes > 0)
      collection.#reader = new RecordReader(new Uint8Array(buffer, byteOffset, length + spareBytes));
    return collection;
  }

  get size(): number {
    return this.#order.size;
  }

  /** The size of the encoded collection. */
  get byteLength(): number {
    return this.header.byteLength;
  }

  /** An estimate of the memory that this object holds. */
  get memoryBytes(): number {
    return (
      Math.min(this.#reader.bytes.buffer.byteLength, this.#usedBytes + RESERVING_BYTES_MIN / 4) +
      BYTES_PER_ID * this.#idCount
    );
  }

  /** Whether so much memory belongs to removed records that decoding the collection anew pays off. */
  get isSparse(): boolean {
    return this.#usedBytes > SPARSE_FACTOR * this.byteLength;
  }

  get header(): Header {
    const { kind, size: count } = this;
    const expiring = this.#expiring;
    const layout = expiring.size === 0 ? LAYOUTS.plain : LAYOUTS.expiring;
    const emptyAt = count > 0 && expiring.size === count ? this.#expiryOf(expiring.at(count - 1)) : 0;
    return { kind, layout, count, byteLength: headerBytes(layout) + this.#recordBytes, emptyAt };
  }

  /** The member at a rank. Like {@link payload}, it may share memory with the value given to `open`. */
  member(rank: number): Uint8Array {
    return this.#reader.member(this.#startOf(rank));
  }

  payload(rank: number): Uint8Array {
    return this.#reader.payload(this.#startOf(rank));
  }

  score(rank: number): number {
    return this.#reader.score(this.#startOf(rank));
  }

  /** When the member expires, in Unix ms; 0 for never, and for the rank -1 of an absent member. */
  expiresAt(rank: number): number {
    return rank < 0 ? 0 : this.#expiryOf(this.#order.at(rank));
  }

  hasAt(rank: number, member: Uint8Array): boolean {
    return this.#reader.hasMember(this.#startOf(rank), member);
  }

  /** Returns the member's rank (in a list, the first), or -1 if it is absent. */
  rankOf(member: Uint8Array): number {
    if (this.kind === "list" || (this.#indexedCount < this.size && this.#maySearch())) {
      for (let rank = 0; rank < this.size; rank++) if (this.hasAt(rank, member)) return rank;
      return -1;
    }
    const index = this.#indexed();
    for (let id = index.first(memberHash(member)); id >= 0; id = index.next(id))
      if (this.#reader.hasMember(this.#starts[id]!, member)) return this.#rankOfId(id);
    return -1;
  }

  /** Binary search for the first rank at which `isBefore` is false. It must stay false from there on. */
  firstRank(isBefore: (rank: number) => boolean): number {
    return this.#order.firstRank(isBefore);
  }

  /** The ranks of about `count` members in hash order from `cursor`, and the next cursor: 0 at the end. */
  scan(cursor: number, count: number): { readonly ranks: number[]; readonly cursor: number } {
    const index = this.#indexed();
    const ranks: number[] = [];
    let hash = cursor;
    do {
      for (let id = index.first(hash); id >= 0; id = index.next(id))
        if (this.#reader.hash(this.#starts[id]!) >= cursor) ranks.push(this.#rankOfId(id));
      hash = index.nextBucket(hash);
    } while (hash !== 0 && ranks.length < count);
    return { ranks, cursor: hash };
  }

  /** How many members have expired at `wallMs`. They stay until {@link removeExpired}. */
  countExpired(wallMs: number): number {
    return this.#expiring.firstRank((rank) => this.#expiryOf(this.#expiring.at(rank)) <= wallMs);
  }

  removeExpired(wallMs: number): void {
    for (let count = this.countExpired(wallMs); count > 0; count--) {
      const rank = this.#rankOfId(this.#expiring.at(count - 1));
      this.removeRanks(rank, rank + 1);
    }
  }

  /** Adds a member or replaces its payload. Returns whether it is new. Not for lists. */
  put(member: Uint8Array, payload: Uint8Array): boolean {
    const rank = this.rankOf(member);
    if (rank >= 0 && compareBytes(this.payload(rank), payload) === 0) return false;
    if (this.kind === "sortedSet") {
      if (rank >= 0) this.removeRanks(rank, rank + 1);
      const start = this.#append([member, payload]);
      this.#insert(this.#rankByScore(start), start);
    } else if (rank < 0) this.insert(this.size, member, payload);
    else this.replace(rank, member, payload);
    return rank < 0;
  }

  /** Inserts a record. Like {@link replace}, it leaves invariant 2 and distinct members to the caller. */
  insert(rank: number, member: Uint8Array, payload: Uint8Array): void {
    this.#insert(rank, this.#append([member, payload]));
  }

  replace(rank: number, member: Uint8Array, payload: Uint8Array): void {
    const id = this.#unlink(rank);
    const start = this.#append([member, payload]);
    if (this.#savepoints.length > 0) this.#journal.push(STEP.replace, rank, id, this.#starts[id]!, start);
    this.#starts[id] = start;
    this.#link(rank, id);
  }

  /** Removes a member, and returns whether it was present. */
  remove(member: Uint8Array): boolean {
    const rank = this.rankOf(member);
    if (rank >= 0) this.removeRanks(rank, rank + 1);
    return rank >= 0;
  }

  /** Removes the members from rank `from` up to, but not including, rank `to`. */
  removeRanks(from: number, to: number): void {
    for (let count = to - from; count > 0; count--) {
      const id = this.#unlink(from);
      if (this.#savepoints.length > 0) this.#journal.push(STEP.remove, from, id, this.#starts[id]!, 0);
    }
  }

  /** Records the changes until the matching {@link commit} or {@link rollback}. Calls may be nested. */
  begin(): void {
    this.#savepoints.push([this.#journal.length, this.#usedBytes, this.#idCount]);
  }

  commit(): void {
    this.#savepoints.pop();
    if (this.#savepoints.length === 0) this.#journal.length = 0;
  }

  rollback(): void {
    const [length, usedBytes, idCount] = this.#savepoints.pop()!; // `begin` was called
    const journal = this.#journal;
    for (let at = journal.length - JOURNAL_WIDTH; at >= length; at -= JOURNAL_WIDTH) {
      const [step, rank, id] = [journal[at], journal[at + 1]!, journal[at + 2]!];
      if (step !== STEP.remove) this.#unlink(rank);
      this.#starts[id] = journal[at + 3]!;
      if (step !== STEP.insert) this.#link(rank, id);
    }
    journal.length = length;
    this.#usedBytes = usedBytes;
    this.#idCount = idCount;
  }

  /** Lists the recorded changes. `operand` is the number of members removed, or else the new record. */
  forEachChange(visit: (step: number, rank: number, operand: number | Uint8Array) => void): void {
    const journal = this.#journal;
    const reader = this.#reader;
    for (let at = 0; at < journal.length; ) {
      const [step, rank, start] = [journal[at]!, journal[at + 1]!, journal[at + 4]!];
      let removed = 0;
      for (; journal[at] === STEP.remove && journal[at + 1] === rank; at += JOURNAL_WIDTH) removed++;
      if (removed === 0) at += JOURNAL_WIDTH;
      visit(step, rank, removed || reader.bytes.subarray(start, reader.end(start)));
    }
  }

  /** Returns the value to store. An empty collection has none: removing the last member deletes the key. */
  encode(): Pick<Content, "format" | "value"> {
    const value = this.size === 0 ? undefined : bytesOfSource(this.source(packHeader(this.header)));
    return { format: VALUE_FORMAT.msgpack, value };
  }

  /** The outline and then the members. Later changes do not affect it, except a rollback of earlier ones. */
  source(outline: Uint8Array): ValueSource {
    const starts = new Uint32Array(this.size);
    for (let rank = 0; rank < starts.length; rank++) starts[rank] = this.#startOf(rank);
    return new RecordSource(outline, outline.length + this.#recordBytes, { reader: this.#reader, starts });
  }

  /** Encodes only the members at these ranks, which must ascend. */
  encodeRanks(ranks: readonly number[]): Uint8Array {
    let layout: number = LAYOUTS.plain;
    let bytes = 0;
    const reader = this.#reader;
    const starts = new Uint32Array(ranks.length);
    let count = 0;
    for (const rank of ranks) {
      const start = this.#startOf(rank);
      starts[count++] = start;
      bytes += reader.end(start) - start;
      if (this.expiresAt(rank) !== 0) layout = LAYOUTS.expiring;
    }
    const byteLength = headerBytes(layout) + bytes;
    const header = packHeader({ kind: this.kind, layout, count, byteLength, emptyAt: 0 });
    return bytesOfSource(new RecordSource(header, byteLength, { reader, starts }));
  }

  #startOf(rank: number): number {
    return this.#starts[this.#order.at(rank)]!;
  }

  #expiryOf(id: number): number {
    return this.kind === "hash" ? this.#reader.expiresAt(this.#starts[id]!) : 0;
  }

  /** Adds up to `count` members to the lookup index, ahead of its use. Returns whether it is complete. */
  buildIndex(count: number): boolean {
    this.#index ??= new MemberIndex(2 * this.#idCount + 8);
    for (const end = Math.min(this.size, this.#indexedCount + count); this.#indexedCount < end; ) {
      const id = this.#order.at(this.#indexedCount++);
      this.#index.add(id, this.#reader.hash(this.#starts[id]!));
    }
    return this.#indexedCount === this.size;
  }

  #indexed(): MemberIndex {
    this.buildIndex(this.size);
    return this.#index!; // it was just built
  }

  #maySearch(): boolean {
    return ++this.#searches <= SEARCHES_MAX && this.#searches * this.size <= SEARCHED_MEMBERS_MAX;
  }

  #rankOfId(id: number): number {
    if (this.kind !== "sortedSet") return this.firstRank((rank) => this.#order.at(rank) < id);
    // The bound matters only if a faulty peer's patch has left the scores out of order.
    return Math.min(this.size - 1, this.#rankByScore(this.#starts[id]!));
  }

  #rankByScore(start: number): number {
    const isBefore = (rank: number): boolean => this.#reader.compare(this.#startOf(rank), start) < 0;
    // Scores are often times, so that a new member comes last.
    return this.size > 0 && isBefore(this.size - 1) ? this.size : this.firstRank(isBefore);
  }

  #rankByExpiry(id: number): number {
    const expiresAt = this.#expiryOf(id);
    return this.#expiring.firstRank((rank) => {
      const other = this.#expiring.at(rank);
      return (this.#expiryOf(other) - expiresAt || other - id) < 0;
    });
  }

  #insert(rank: number, start: number): void {
    const id = this.#idCount++;
    if (id === this.#starts.length) this.#starts = grown(this.#starts);
    if (id === this.#index?.capacity) [this.#index, this.#indexedCount] = [undefined, 0];
    if (this.#savepoints.length > 0) this.#journal.push(STEP.insert, rank, id, 0, start);
    this.#starts[id] = start;
    this.#link(rank, id);
  }

  #link(rank: number, id: number): void {
    const start = this.#starts[id]!;
    this.#order.insert(rank, id);
    this.#recordBytes += this.#reader.end(start) - start;
    if (this.#index !== undefined && rank <= this.#indexedCount) {
      this.#index.add(id, this.#reader.hash(start));
      this.#indexedCount++;
    }
    if (this.#expiryOf(id) !== 0) this.#expiring.insert(this.#rankByExpiry(id), id);
  }

  /** The inverse of `#link`. Returns the record's ID. */
  #unlink(rank: number): number {
    const id = this.#order.at(rank);
    const start = this.#starts[id]!;
    this.#order.remove(rank);
    this.#recordBytes -= this.#reader.end(start) - start;
    if (rank < this.#indexedCount) {
      this.#index?.remove(id, this.#reader.hash(start));
      this.#indexedCount--;
    }
    if (this.#expiryOf(id) !== 0) this.#expiring.remove(this.#rankByExpiry(id));
    return id;
  }

  /** Appends a record and returns its offset. Grows the buffer first if the record does not fit. */
  #append(record: MemberRecord): number {
    const start = this.#usedBytes;
    const end = start + recordBytes(record);
    if (end > this.#reader.bytes.length) {
      const bytes = new Uint8Array(capacityFor(end, end / 4 + 64));
      bytes.set(this.#reader.bytes.subarray(0, start));
      this.#reader = new RecordReader(bytes);
    }
    this.#usedBytes = writeRecord(this.#reader.bytes, start, record);
    return start;
  }
}

/** The size of a buffer for records of `bytes`, with at least `spareBytes` of room. */
export function capacityFor(bytes: number, spareBytes: number): number {
  const reserved = bytes < RESERVING_BYTES_MIN ? 0 : SPARSE_FACTOR * COLLECTION_BYTES_DEFAULT;
  return Math.max(reserved, Math.ceil(bytes + spareBytes));
}

/** A member's bytes as Latin-1 text, for use as the key of a Map. */
export function textOf(member: Uint8Array): string {
  if (member.length <= TEXT_CHUNK_BYTES) return asciiText(member);
  let text = "";
  for (let at = 0; at < member.length; at += TEXT_CHUNK_BYTES)
    text += asciiText(member.subarray(at, at + TEXT_CHUNK_BYTES));
  return text;
}
