// The stored format of hashes, sets and sorted sets. A collection is one value under one key, so replication,
// snapshots, expiry and eviction treat it as opaque bytes. The format is a msgpack extension type that
// application values never use. As with any value, entry metadata may come first. Snapshots use this format.
//
//   bytes 0 to 5    0xc9 (ext 32), the length from byte 6 on, 0x43
//   6               layout: 1
//   7               kind: 0 hash, 1 set, 2 sorted set
//   8 to 11         number of records
//   12 on           records: the member's length (LEB128) and bytes, then the payload's length and bytes
//
// The payload of a hash field is its value's format (one byte) and the value. A set has empty payloads, and a
// sorted set has scores (big-endian doubles). Hashes and sets are in insertion order. Sorted sets are ordered
// by score, then by the members' bytes. Any client can store arbitrary bytes, so every length is validated.

import { type Content, VALUE_FORMAT } from "../messages/values.ts";

/** The kinds of collection, in the order of their numbers in the header. */
export const COLLECTION_KINDS = ["hash", "set", "sortedSet"] as const;

export type CollectionKind = (typeof COLLECTION_KINDS)[number];

/** The most members of a collection. A change that would exceed it is refused, and writes nothing. */
export const COLLECTION_MEMBERS_MAX = 65_536;

export const HEADER_BYTES = 12;
const EXTENSION_32 = 0xc9;
const TYPE = 0x43;
const LAYOUT = 1;
const SCORE_BYTES = 8;
/** The largest length that a record can encode: four bytes of a LEB128 variable-length integer. */
const LENGTH_MAX = 2 ** 28 - 1;

export const NO_PAYLOAD: Uint8Array = new Uint8Array(0);

/** A member's bytes and its payload. */
export type MemberRecord = readonly [member: Uint8Array, payload: Uint8Array];

/**
 * Returns whether a value is a hash, a set or a sorted set; `undefined` if it is none of them. The value's
 * metadata header must have been removed. Does not validate the members.
 */
export function collectionKindOf({
  format,
  value,
}: Pick<Content, "format" | "value">): CollectionKind | undefined {
  const isCollection =
    format === VALUE_FORMAT.msgpack &&
    value?.[0] === EXTENSION_32 &&
    value[5] === TYPE &&
    value[6] === LAYOUT &&
    value.length >= HEADER_BYTES;
  return isCollection ? COLLECTION_KINDS[value[7]!] : undefined;
}

/** Encodes the records in the order given. */
export function packRecords(kind: CollectionKind, records: readonly MemberRecord[]): Uint8Array {
  const bytes = new Uint8Array(records.reduce((sum, record) => sum + recordBytes(record), HEADER_BYTES));
  let at = HEADER_BYTES;
  for (const record of records) at = writeRecord(bytes, at, record);
  return withHeader(bytes, kind, records.length);
}

/** Writes the collection header at the start of `bytes`, which already holds the records. Returns `bytes`. */
export function withHeader(bytes: Uint8Array, kind: CollectionKind, count: number): Uint8Array {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  bytes.set([EXTENSION_32, 0, 0, 0, 0, TYPE, LAYOUT, COLLECTION_KINDS.indexOf(kind)]);
  view.setUint32(1, bytes.length - 6);
  view.setUint32(8, count);
  return bytes;
}

export function recordBytes([member, payload]: MemberRecord): number {
  return lengthBytes(member.length) + member.length + lengthBytes(payload.length) + payload.length;
}

/** Writes a record at offset `at`, and returns the offset after it. */
export function writeRecord(bytes: Uint8Array, at: number, record: MemberRecord): number {
  let next = at;
  for (const part of record) {
    let length = part.length;
    for (; length >= 0x80; length >>>= 7) bytes[next++] = length | 0x80;
    bytes[next++] = length;
    bytes.set(part, next);
    next += part.length;
  }
  return next;
}

export function scorePayload(score: number): Uint8Array {
  const payload = new Uint8Array(SCORE_BYTES);
  new DataView(payload.buffer).setFloat64(0, score);
  return payload;
}

/** Encodes the value of a hash field: one byte for its format, followed by the value's bytes. */
export function fieldPayload(format: number, value: Uint8Array): Uint8Array {
  const payload = new Uint8Array(1 + value.length);
  payload[0] = format;
  payload.set(value, 1);
  return payload;
}

function lengthBytes(length: number): number {
  return length < 0x80 ? 1 : length < 0x4000 ? 2 : length < 0x20_0000 ? 3 : 4;
}

/** Reads the records of an encoded collection in place. A record is identified by its offset, `start`. */
export class RecordReader {
  readonly bytes: Uint8Array;
  readonly #view: DataView;

  constructor({ buffer, byteOffset, length }: Uint8Array) {
    // A plain Uint8Array, because the `slice` of a Buffer shares memory instead of copying.
    this.bytes = new Uint8Array(buffer, byteOffset, length);
    this.#view = new DataView(buffer, byteOffset, length);
  }

  /** Returns the offsets of all records; `undefined` if a length is invalid. The header must be present. */
  starts(): Uint32Array | undefined {
    const { length } = this.bytes;
    const count = this.#view.getUint32(8);
    if (count > COLLECTION_MEMBERS_MAX || 2 * count > length || this.#view.getUint32(1) !== length - 6)
      return undefined;
    const starts = new Uint32Array(count);
    let at = HEADER_BYTES;
    for (let index = 0; index < count; index++) {
      starts[index] = at;
      at = this.end(at);
      if (at > length) return undefined;
    }
    return at === length ? starts : undefined;
  }

  /** Like {@link starts}, for a stored collection: also validates the payloads and the order of scores. */
  validStarts(kind: CollectionKind): Uint32Array | undefined {
    const starts = this.starts();
    if (starts === undefined) return undefined;
    for (let index = 0; index < starts.length; index++) {
      if (!this.hasValidPayload(starts[index]!, kind)) return undefined;
      if (kind === "sortedSet" && index > 0 && this.compare(starts[index - 1]!, starts[index]!) >= 0)
        return undefined;
    }
    return starts;
  }

  hasValidPayload(start: number, kind: CollectionKind): boolean {
    const at = this.#skip(start);
    const length = this.#lengthAt(at);
    if (kind === "set") return length === 0;
    if (kind === "hash") return length > 0 && this.bytes[at + lengthBytes(length)]! <= VALUE_FORMAT.number;
    return length === SCORE_BYTES && !Number.isNaN(this.#view.getFloat64(at + 1));
  }

  /** The offset just past the record that begins at `start`. */
  end(start: number): number {
    return this.#skip(this.#skip(start));
  }

  /** The member bytes of the record at `start`, as a view of the collection's buffer (not a copy). */
  member(start: number): Uint8Array {
    const end = this.#skip(start);
    return this.bytes.subarray(end - this.#lengthAt(start), end);
  }

  payload(start: number): Uint8Array {
    return this.member(this.#skip(start));
  }

  score(start: number): number {
    return this.#view.getFloat64(this.#skip(start) + 1);
  }

  hasMember(start: number, member: Uint8Array): boolean {
    if (this.#lengthAt(start) !== member.length) return false;
    const from = start + lengthBytes(member.length);
    // Compare from the end: members often share a prefix.
    for (let index = member.length - 1; index >= 0; index--)
      if (this.bytes[from + index] !== member[index]) return false;
    return true;
  }

  /** Orders two records of a sorted set: negative if the first ranks lower. */
  compare(start: number, other: number): number {
    const score = this.score(start);
    const otherScore = this.score(other);
    if (score !== otherScore) return score < otherScore ? -1 : 1;
    return compareBytes(this.member(start), this.member(other));
  }

  /** Skips the length-prefixed field at `at`. Returns an offset past the buffer if the length is invalid. */
  #skip(at: number): number {
    const length = this.#lengthAt(at);
    return at + lengthBytes(length) + length;
  }

  #lengthAt(at: number): number {
    const { bytes } = this;
    const first = bytes[at] ?? 0;
    if (first < 0x80) return first;
    let length = first & 0x7f;
    for (let index = 1; index < 4; index++) {
      const byte = bytes[at + index] ?? 0;
      length |= (byte & 0x7f) << (7 * index);
      if (byte < 0x80) return byte === 0 ? LENGTH_MAX : length;
    }
    return LENGTH_MAX;
  }
}

/** Orders byte strings lexicographically. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let index = 0; index < length; index++) if (a[index] !== b[index]) return a[index]! - b[index]!;
  return a.length - b.length;
}
