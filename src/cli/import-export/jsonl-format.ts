// The JSON Lines format of exports and imports, one entry per line:
//
//   {"key":"user:1","value":{"name":"Ada"},"expiresAt":"2027-01-01T00:00:00.000Z","tags":["users"]}
//
// JSON cannot represent every cached value. Bytes are written as base64 in `bytes` instead of `value`. Values
// that would not survive a JSON round trip (a Map, a Date, an integer beyond 2^53) go into `packed`, which
// only Ringhold reads. `collection-json.ts` describes the fields for hashes, sets and sorted sets.
//
// `packed` has two formats. Format 1 is V8's serialization, which every release can read. Format 1 loses some
// data, such as the properties of Error objects. Such values are written in Ringhold's own msgpack encoding
// instead, and their line has `"packedFormat":2`.
//
// An entry that only Redis clients can see has the fields `redisKey` and `database` instead of `key`.

import { isDeepStrictEqual } from "node:util";
import { deserialize, serialize } from "node:v8";
import { DATABASE_COUNT } from "../../base/keys/redis-key-encoding.ts";
import { escapeControls } from "../../base/text/escape-controls.ts";
import { CollectionValue } from "../../client/values/collection-value.ts";
import { isWellFormed } from "../../client/values/validate-value.ts";
import { decodeValue, encodeValue } from "../../client/values/value-codec.ts";
import { COLLECTION_KINDS } from "../../core/collections/collection-format.ts";
import { VALUE_FORMAT } from "../../core/messages/values.ts";
import { parseJson } from "../parse-value.ts";
import { collectionContent, collectionIn } from "./collection-json.ts";
import { type ExpiryOptions, expiryOf, isLifetimeField, shown } from "./entry-expiry.ts";
import { withExportFields } from "./redis-dump-fields.ts";

/**
 * If JSON or `v8.serialize` makes a value larger than this, the export uses msgpack instead. That keeps the
 * line within the length that an import accepts (`LINE_BYTES_MAX`).
 */
const READABLE_MAX = 32 * 1024 * 1024;
const CONTENT_NAMES = ["value", "bytes", "packed", ...COLLECTION_KINDS] as const;
/** The fields that an import recognizes. `found` and `version` let it read `ringhold get --json` output. */
const KNOWN_NAMES: ReadonlySet<string> = new Set([
  ...CONTENT_NAMES,
  ...["key", "packedFormat", "tags", "pinned", "evictLast", "found", "version"],
]);

/** A cache entry as read from, or written to, one line of an export file. */
export interface LineEntry {
  readonly key: string;
  /** The Redis database number, for an entry that only Redis clients can see; otherwise `undefined`. */
  readonly database?: number | undefined;
  readonly value: unknown;
  /** Unix time in milliseconds; `undefined` if the entry never expires. */
  readonly expiresAt?: number | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly pinned?: boolean | undefined;
  readonly evictLast?: boolean | undefined;
}

type Fields = Readonly<Record<string, unknown>>;

/** Formats the entry as one line of JSON, escaping every character that could be read as a line break. */
export function lineOf({ key, database, value, expiresAt, tags, pinned, evictLast }: LineEntry): string {
  const until = expiresAt === undefined ? undefined : new Date(expiresAt).toISOString();
  const name = database === undefined ? { key } : { database, redisKey: key };
  return escapeControls(
    JSON.stringify({ ...name, ...contentOf(value), expiresAt: until, tags, pinned, evictLast }),
  );
}

function contentOf(value: unknown): object {
  if (value instanceof Uint8Array) return { bytes: base64Of(value) };
  if (value instanceof CollectionValue) return contentOfCollection(value);
  if (isPlain(value)) return { value };
  const own = encodedOf(value);
  const packed = serialize(value);
  const isFaithful =
    packed.length <= READABLE_MAX && Buffer.compare(encodedOf(deserialize(packed)), own) === 0;
  return isFaithful ? { packed: base64Of(packed) } : { packed: base64Of(own), packedFormat: 2 };
}

function contentOfCollection(collection: CollectionValue): object {
  const { type, entries } = collection;
  const own = encodedOf(collection);
  // Trying JSON would take seconds.
  if (own.length > READABLE_MAX) return { packed: base64Of(own), packedFormat: 2 };
  const content = collectionContent(collection);
  // Use JSON only if the collection survives a round trip. For example, objects reorder integer field names.
  const isFaithful =
    entries.every(([member]) => typeof member === "string") &&
    isPlain(content) &&
    encodedOf(collectionIn(type, content)).equals(own);
  return isFaithful ? { [type]: content } : { packed: base64Of(own), packedFormat: 2 };
}

function isPlain(value: unknown): boolean {
  try {
    const json = JSON.stringify(value);
    return json.length <= READABLE_MAX && isDeepStrictEqual(parseJson(json), value);
  } catch {
    // JSON cannot represent this value. Examples are `undefined` and bigints.
    return false;
  }
}

/** Encodes the value as the client does, prefixed with one byte that identifies the value format. */
function encodedOf(value: unknown): Buffer {
  const { format, bytes } = encodeValue(value, Number.POSITIVE_INFINITY);
  return Buffer.concat([Uint8Array.of(format), bytes]);
}

function base64Of({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString("base64");
}

/** Parses one line of an import into an entry. @throws {Error} describing why the line is invalid */
export function parseLine(line: string, options: ExpiryOptions = {}): LineEntry {
  if (line.trimStart().startsWith("["))
    throw new Error(
      "the line is a JSON array, not an object: convert the file to one object per line with jq -c '.[]'",
    );
  const raw = parseJson(line, "the line");
  if (typeof raw !== "object" || raw === null) throw new Error("the line is not a JSON object");
  const fields = withExportFields(raw as Fields);
  return "redisKey" in fields && !("key" in fields)
    ? redisEntryIn(fields, options)
    : entryIn(fields, options);
}

function redisEntryIn({ redisKey, database = 0, ...others }: Fields, options: ExpiryOptions): LineEntry {
  if (typeof redisKey !== "string" || redisKey === "" || !isWellFormed(redisKey))
    throw new Error('"redisKey" must be a non-empty string of valid Unicode');
  if (
    typeof database !== "number" ||
    !Number.isInteger(database) ||
    database < 0 ||
    database >= DATABASE_COUNT
  )
    throw new Error(`"database" must be an integer from 0 to ${DATABASE_COUNT - 1}`);
  const entry = entryIn({ ...others, key: redisKey }, options);
  if (entry.tags !== undefined || entry.pinned === true)
    throw new Error('a line with "redisKey" cannot have "tags" or "pinned"');
  return { ...entry, database };
}

function entryIn(fields: Fields, options: ExpiryOptions): LineEntry {
  const { key } = fields;
  const tags = fields.tags ?? undefined;
  if (typeof key !== "string" || key === "") throw new Error('"key" must be a non-empty string');
  if (tags !== undefined && !(Array.isArray(tags) && tags.every((tag) => typeof tag === "string")))
    throw new Error('"tags" must be an array of strings');
  const [pinned, evictLast] = [flagIn(fields, "pinned"), flagIn(fields, "evictLast")];
  const value = valueIn(fields);
  const others = Object.entries(fields).filter(([name]) => !KNOWN_NAMES.has(name));
  const lifetimes = others.filter(([name]) => isLifetimeField(name));
  const expiresAt = expiryOf(lifetimes, options);
  for (const [name] of others) if (!isLifetimeField(name)) options.onNote?.(`${shown(name)} is ignored`);
  return { key, value, expiresAt, tags: tags as string[] | undefined, pinned, evictLast };
}

function flagIn(fields: Fields, name: string): boolean | undefined {
  const flag = fields[name] ?? undefined;
  if (flag !== undefined && typeof flag !== "boolean") throw new Error(`"${name}" is neither true nor false`);
  return flag;
}

function valueIn(fields: Fields): unknown {
  const [name, second] = CONTENT_NAMES.filter((each) => each in fields);
  if (name === undefined || second !== undefined)
    throw new Error(
      'the line must have exactly one of "value", "bytes", "packed", "hash", "set", "list" and "sortedSet"',
    );
  const content = fields[name];
  if (name === "value") return content;
  if (name !== "bytes" && name !== "packed") return collectionIn(name, content);
  if (typeof content !== "string" || !isBase64(content)) throw new Error(`"${name}" is not valid base64`);
  const bytes = Buffer.from(content, "base64");
  return name === "bytes" ? new Uint8Array(bytes) : unpack(bytes, fields.packedFormat ?? 1);
}

/** Validates base64 or base64url, with optional padding. `Buffer.from` would silently skip invalid input. */
function isBase64(text: string): boolean {
  const padding = text.endsWith("==") ? 2 : Number(text.endsWith("="));
  const digits = text.slice(0, text.length - padding);
  return !/[^\w+/-]/.test(digits) && digits.length % 4 !== 1;
}

function unpack(bytes: Buffer, packedFormat: unknown): unknown {
  if (packedFormat !== 1 && packedFormat !== 2)
    throw new Error(
      `"packedFormat" ${shown(packedFormat)} is unknown: import it with the release that wrote it`,
    );
  try {
    if (packedFormat === 1) return deserialize(bytes);
    const format = Object.values(VALUE_FORMAT).find((each) => each === bytes[0]);
    if (format === undefined) throw new RangeError(`Unknown value format ${bytes[0]}`);
    return decodeValue(format, bytes.subarray(1));
  } catch (cause) {
    throw new Error('"packed" is damaged', { cause });
  }
}
