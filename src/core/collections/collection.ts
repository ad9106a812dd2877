// A decoded hash, set or sorted set that can be read, changed and encoded again. It allocates no object per
// member. Instead it keeps the encoded bytes, appends new members to a copy of them, and tracks their order
// in typed arrays. Decoding and encoding take linear time, so a batch of changes does each only once.
//
// Invariants:
// 1. A record's ID is its position in `#starts`. IDs are assigned in insertion order and never reused.
// 2. `#order` holds the members' IDs in rank order: by score in a sorted set, and otherwise by ID.
// 3. Bytes that were written are never overwritten, so members and payloads that were returned stay valid.

import { asciiText } from "../../base/ascii.ts";
import { type Content, VALUE_FORMAT } from "../messages/values.ts";
import {
  type CollectionKind,
  collectionKindOf,
  HEADER_BYTES,
  type MemberRecord,
  RecordReader,
  recordBytes,
  withHeader,
  writeRecord,
} from "./collection-format.ts";

/** After this many linear searches, a lookup index is built. Building it costs about as much as they did. */
const SEARCHES_MAX = 48;
/** `textOf` converts a long member to a string in chunks of this many bytes. */
const TEXT_CHUNK_BYTES = 4_096;

/** A mutable collection. Members are addressed by rank, from 0 to `size - 1`. */
export class Collection {
  readonly kind: CollectionKind;
  #reader: RecordReader;
  /** How many bytes of the collection's buffer are in use. The rest is room for new members. */
  #usedBytes: number;
  #byteLength: number;
  #starts: Uint32Array;
  #idCount: number;
  #order: Uint32Array;
  #size: number;
  #searches = 0;
  /** Lookup index from a member (its bytes as a Latin-1 string) to its record ID. Built on demand. */
  #index: Map<string, number> | undefined;

  private constructor(kind: CollectionKind, reader: RecordReader, starts: Uint32Array) {
    this.kind = kind;
    this.#reader = reader;
    this.#usedBytes = reader.bytes.length;
    this.#byteLength = reader.bytes.length;
    this.#starts = starts;
    this.#idCount = starts.length;
    this.#size = starts.length;
    this.#order = new Uint32Array(starts.length);
    for (let id = 0; id < starts.length; id++) this.#order[id] = id;
  }

  static empty(kind: CollectionKind): Collection {
    return new Collection(kind, new RecordReader(new Uint8Array(HEADER_BYTES)), new Uint32Array(0));
  }

  /**
   * Decodes a stored value, whose metadata header must have been removed. Never modifies the value's bytes.
   * Returns `undefined` if the value is not a valid collection.
   */
  static open(content: Pick<Content, "format" | "value">): Collection | undefined {
    const kind = collectionKindOf(content);
    if (kind === undefined) return undefined;
    const reader = new RecordReader(content.value!); // a collection has a value
    const starts = reader.validStarts(kind);
    return starts && new Collection(kind, reader, starts);
  }

  get size(): number {
    return this.#size;
  }

  /** The size of the encoded collection. */
  get byteLength(): number {
    return this.#byteLength;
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

  /** Returns the member's rank, or -1 if it is absent. */
  rankOf(member: Uint8Array): number {
    if (this.#index === undefined && ++this.#searches <= SEARCHES_MAX) return this.#search(member);
    this.#index ??= this.#buildIndex();
    const id = this.#index.get(textOf(member));
    if (id === undefined) return -1;
    const rank = this.#rankFor(id);
    return rank < this.#size && this.#order[rank] === id ? rank : -1;
  }

  /** Binary search for the first rank at which `isBefore` is false. It must stay false from there on. */
  firstRank(isBefore: (rank: number) => boolean): number {
    let low = 0;
    let high = this.#size;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (isBefore(middle)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Adds a member or replaces its payload. Returns the previous payload; `undefined` for a new member. */
  put(member: Uint8Array, payload: Uint8Array): Uint8Array | undefined {
    const rank = this.rankOf(member);
    const previous = rank < 0 ? undefined : this.payload(rank);
    const id = rank < 0 ? this.#newId() : this.#order[rank]!;
    if (rank < 0) this.#index?.set(textOf(member), id);
    else this.#unlink(rank, rank + 1);
    this.#starts[id] = this.#append([member, payload]);
    const target = this.#rankFor(id);
    this.#order.copyWithin(target + 1, target, this.#size++);
    this.#order[target] = id;
    return previous;
  }

  /** Removes a member, and returns whether it was present. */
  remove(member: Uint8Array): boolean {
    const rank = this.rankOf(member);
    if (rank >= 0) this.removeRanks(rank, rank + 1);
    return rank >= 0;
  }

  /** Removes the members from rank `from` up to, but not including, rank `to`. */
  removeRanks(from: number, to: number): void {
    if (this.#index !== undefined)
      for (let rank = from; rank < to; rank++) this.#index.delete(textOf(this.member(rank)));
    this.#unlink(from, to);
  }

  /** Returns the value to store. An empty collection has none: removing the last member deletes the key. */
  encode(): Pick<Content, "format" | "value"> {
    if (this.#size === 0) return { format: VALUE_FORMAT.msgpack, value: undefined };
    const reader = this.#reader;
    const bytes = new Uint8Array(this.#byteLength);
    let at = HEADER_BYTES;
    // Records that are adjacent in the buffer are copied together.
    for (let rank = 0; rank < this.#size; ) {
      const from = this.#startOf(rank);
      let to = from;
      for (; rank < this.#size && this.#startOf(rank) === to; rank++) to = reader.end(to);
      bytes.set(reader.bytes.subarray(from, to), at);
      at += to - from;
    }
    return { format: VALUE_FORMAT.msgpack, value: withHeader(bytes, this.kind, this.#size) };
  }

  #startOf(rank: number): number {
    return this.#starts[this.#order[rank]!]!;
  }

  #search(member: Uint8Array): number {
    for (let rank = 0; rank < this.#size; rank++)
      if (this.#reader.hasMember(this.#startOf(rank), member)) return rank;
    return -1;
  }

  #buildIndex(): Map<string, number> {
    const index = new Map<string, number>();
    for (let rank = 0; rank < this.#size; rank++) index.set(textOf(this.member(rank)), this.#order[rank]!);
    return index;
  }

  /** The position in the collection's order at which the record with this ID belongs. */
  #rankFor(id: number): number {
    if (this.kind !== "sortedSet") return this.firstRank((rank) => this.#order[rank]! < id);
    return this.firstRank((rank) => this.#reader.compare(this.#startOf(rank), this.#starts[id]!) < 0);
  }

  #unlink(from: number, to: number): void {
    for (let rank = from; rank < to; rank++) {
      const start = this.#startOf(rank);
      this.#byteLength -= this.#reader.end(start) - start;
    }
    this.#order.copyWithin(from, to, this.#size);
    this.#size -= to - from;
  }

  #newId(): number {
    if (this.#idCount === this.#starts.length) {
      this.#starts = grown(this.#starts);
      this.#order = grown(this.#order);
    }
    return this.#idCount++;
  }

  /** Appends a record and returns its offset. Grows the buffer first if the record does not fit. */
  #append(record: MemberRecord): number {
    const start = this.#usedBytes;
    const end = start + recordBytes(record);
    if (end > this.#reader.bytes.length) {
      const bytes = new Uint8Array(end + Math.ceil(end / 4) + 64);
      bytes.set(this.#reader.bytes.subarray(0, start));
      this.#reader = new RecordReader(bytes);
    }
    this.#usedBytes = writeRecord(this.#reader.bytes, start, record);
    this.#byteLength += end - start;
    return start;
  }
}

function grown(array: Uint32Array): Uint32Array {
  const larger = new Uint32Array(array.length + (array.length >>> 2) + 8);
  larger.set(array);
  return larger;
}

/** A member's bytes as Latin-1 text, for use as the key of a Map. */
export function textOf(member: Uint8Array): string {
  if (member.length <= TEXT_CHUNK_BYTES) return asciiText(member);
  let text = "";
  for (let at = 0; at < member.length; at += TEXT_CHUNK_BYTES)
    text += asciiText(member.subarray(at, at + TEXT_CHUNK_BYTES));
  return text;
}
