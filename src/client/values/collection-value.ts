// Represents a whole collection as one value. `get` returns a `CollectionValue` for a key that
// holds a collection, and `set` accepts one. So code that copies or exports keys needs no special case.

import { argumentError, CacheError } from "../../base/errors.ts";
import { shareAcrossCopies } from "../../base/shared-class.ts";
import { Collection } from "../../core/collections/collection.ts";
import {
  COLLECTION_MEMBERS_MAX,
  type CollectionKind,
  fieldOf,
  fieldPayload,
  NO_PAYLOAD,
  scorePayload,
} from "../../core/collections/collection-format.ts";
import { VALUE_FORMAT, type ValueFormat } from "../../core/messages/values.ts";
import { wallMs } from "../../io/time/clock.ts";
import { undecodable } from "./full-msgpack-codec.ts";
import { ownBuffer } from "./typed-arrays.ts";
import { isWellFormed } from "./validate-value.ts";

/** A set member or hash field name. It is bytes only if a Redis client stored invalid UTF-8. */
export type Member = string | Uint8Array;

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The contents of a hash, set, sorted set or list at one moment. */
export class CollectionValue {
  readonly type: CollectionKind;
  /**
   * `[field, value]` for a hash, `[member, score]` for a sorted set, and `[member]` for a set or list. A hash
   * field that expires also has its expiry time, in Unix ms.
   */
  readonly entries: readonly (readonly [member: Member, value?: unknown, expiresAt?: number])[];

  /** @internal */
  constructor(type: CollectionKind, entries: CollectionValue["entries"]) {
    this.type = type;
    this.entries = entries;
  }
}
shareAcrossCopies(CollectionValue, "CollectionValue");

/** Decodes a stored collection. @throws {CacheError} ERR_PROTOCOL for invalid bytes */
export function openCollection(value: Uint8Array): Collection {
  const collection = Collection.open({ format: VALUE_FORMAT.msgpack, value });
  if (collection === undefined) throw undecodable("it is a damaged collection");
  return collection;
}

export function decodeCollection(
  kind: CollectionKind,
  bytes: Uint8Array,
  decodeField: (format: ValueFormat, bytes: Uint8Array) => unknown,
): CollectionValue {
  const collection = openCollection(bytes);
  collection.removeExpired(wallMs());
  const entries = Array.from({ length: collection.size }, (_, rank): CollectionValue["entries"][number] => {
    const member = decodeMember(collection.member(rank));
    if (kind !== "hash") return kind === "sortedSet" ? [member, collection.score(rank)] : [member];
    const field = fieldOf(collection.payload(rank));
    const [value, expiresAt] = [decodeField(field.format, field.value), collection.expiresAt(rank)];
    return expiresAt === 0 ? [member, value] : [member, value, expiresAt];
  });
  return new CollectionValue(kind, entries);
}

/** Encodes a collection to be stored. Except in a list, a repeated member's last entry wins. */
export function encodeCollection(
  { type, entries }: CollectionValue,
  encodeField: (value: unknown) => Uint8Array,
): Uint8Array {
  if (entries.length === 0) throw invalid("entries", "at least one member");
  const collection = Collection.empty(type);
  for (const [name, value, expiresAt = 0] of entries) {
    const member = encodeMember(name);
    if (type === "hash") {
      const field = fieldOf(encodeField(value));
      collection.put(member, fieldPayload(field.format, field.value, expiresAt));
    } else if (type === "list") collection.insert(collection.size, member, NO_PAYLOAD);
    else collection.put(member, type === "set" ? NO_PAYLOAD : scorePayload(checkScore(value)));
  }
  checkMemberCount(collection.size, COLLECTION_MEMBERS_MAX);
  return collection.encode().value!; // it has members
}

/** @throws {CacheError} ERR_TOO_LARGE if a call stores more members than it may */
export function checkMemberCount(count: number, countMax: number): void {
  if (count <= countMax) return;
  const message = `This call is limited to ${countMax} members, received ${count}`;
  throw new CacheError("ERR_TOO_LARGE", message, { applied: "no" });
}

export function decodeMember(bytes: Uint8Array): Member {
  try {
    return decoder.decode(bytes);
  } catch {
    return ownBuffer(bytes);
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
  return argumentError(argument, `Argument ${argument} must be ${expected}`);
}
