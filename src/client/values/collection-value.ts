// Represents a whole hash, set or sorted set as one value. `get` returns a `CollectionValue` for a key that
// holds a collection, and `set` accepts one. So code that copies or exports keys needs no special case.

import { CacheError } from "../../base/errors.ts";
import {
  COLLECTION_MEMBERS_MAX,
  type CollectionKind,
  compareBytes,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
  RecordReader,
  scorePayload,
} from "../../core/collections/collection-format.ts";
import type { ValueFormat } from "../../core/messages/values.ts";
import { undecodable } from "./full-msgpack-codec.ts";
import { isWellFormed } from "./validate-value.ts";

/** A set member or hash field name. It is bytes only if a Redis client stored invalid UTF-8. */
export type Member = string | Uint8Array;

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The contents of a hash, set or sorted set at one moment. */
export class CollectionValue {
  readonly type: CollectionKind;
  /** `[field, value]` for a hash, `[member, score]` for a sorted set, and `[member]` for a set. */
  readonly entries: readonly (readonly [member: Member, value?: unknown])[];

  /** @internal */
  constructor(type: CollectionKind, entries: CollectionValue["entries"]) {
    this.type = type;
    this.entries = entries;
  }
}

/** Finds the members in a collection's bytes. @throws {CacheError} ERR_PROTOCOL for invalid bytes */
export function readRecords(kind: CollectionKind, bytes: Uint8Array): [RecordReader, Uint32Array] {
  const reader = new RecordReader(bytes);
  const starts = reader.validStarts(kind);
  if (starts === undefined) throw undecodable("it is a damaged collection");
  return [reader, starts];
}

export function decodeCollection(
  kind: CollectionKind,
  bytes: Uint8Array,
  decodeField: (format: ValueFormat, bytes: Uint8Array) => unknown,
): CollectionValue {
  const [reader, starts] = readRecords(kind, bytes);
  const entries = Array.from(starts, (start): CollectionValue["entries"][number] => {
    const member = decodeMember(reader.member(start));
    if (kind !== "hash") return kind === "set" ? [member] : [member, reader.score(start)];
    const payload = reader.payload(start);
    return [member, decodeField(payload[0] as ValueFormat, payload.subarray(1))];
  });
  return new CollectionValue(kind, entries);
}

/** Encodes a collection to be stored. If a member is repeated, its last entry wins. */
export function encodeCollection(
  { type, entries }: CollectionValue,
  encodeField: (value: unknown) => Uint8Array,
): Uint8Array {
  const unique = new Map<string, { readonly record: MemberRecord; readonly score: number }>();
  for (const [name, value] of entries) {
    const member = encodeMember(name);
    const score = type === "sortedSet" ? checkScore(value) : 0;
    const payload = type === "hash" ? encodeField(value) : type === "set" ? NO_PAYLOAD : scorePayload(score);
    unique.set(member.toString("latin1"), { record: [member, payload], score });
  }
  if (unique.size === 0) throw invalid("entries", "at least one member");
  const all = [...unique.values()];
  if (type === "sortedSet")
    all.sort((a, b) => (a.score === b.score ? compareBytes(a.record[0], b.record[0]) : a.score - b.score));
  return packMembers(
    type,
    all.map(({ record }) => record),
  );
}

/** Encodes a collection's members. @throws {CacheError} ERR_TOO_LARGE if there are too many */
export function packMembers(kind: CollectionKind, records: readonly MemberRecord[]): Uint8Array {
  if (records.length <= COLLECTION_MEMBERS_MAX) return packRecords(kind, records);
  const message = `A collection is limited to ${COLLECTION_MEMBERS_MAX} members, received ${records.length}`;
  throw new CacheError("ERR_TOO_LARGE", message, { applied: "no" });
}

export function decodeMember(bytes: Uint8Array): Member {
  try {
    return decoder.decode(bytes);
  } catch {
    return new Uint8Array(bytes);
  }
}

/** @throws {CacheError} ERR_INVALID_ARGUMENT unless the member is well-formed text or bytes */
export function encodeMember(member: unknown): Buffer {
  if (typeof member === "string" && isWellFormed(member)) return Buffer.from(member);
  if (member instanceof Uint8Array) return Buffer.from(member);
  throw invalid("member", `a string of valid Unicode, received a value of type ${typeof member}`);
}

/** @throws {CacheError} ERR_INVALID_ARGUMENT unless the score is a number other than NaN */
export function checkScore(score: unknown): number {
  if (typeof score === "number" && !Number.isNaN(score)) return score + 0;
  throw invalid("score", `a number other than NaN, received a value of type ${typeof score}`);
}

function invalid(argument: string, expected: string): CacheError {
  const options = { details: { argument }, applied: "no" } as const;
  return new CacheError("ERR_INVALID_ARGUMENT", `Argument ${argument} must be ${expected}`, options);
}
