// Value serialisation. Strings, bytes and plain numbers are stored as they are, so that other clients and
// `increment` can read them; everything else is msgpack, which nodes never parse.
//
// A Map (plain objects are msgpack maps), -0 and a string that begins with a byte order mark are encoded as
// msgpack extensions. Only values that need an extension are rebuilt before they are packed.

import { types } from "node:util";
import { addExtension, Packr, Unpackr } from "msgpackr";
import { CacheError } from "../../base/errors.ts";
import { formatBytes } from "../../base/units.ts";
import { bareValue, hasMetadata } from "../../core/entry-metadata.ts";
import { VALUE_FORMAT, type ValueFormat } from "../../core/messages/values.ts";
import { packError, unpackError } from "./error-codec.ts";
import { kindOf } from "./object-kinds.ts";
import { packView, unpackView } from "./typed-arrays.ts";
import { scanValue } from "./validate-msgpack.ts";
import { checkValue, isWellFormed, jsonOf, needsExtension, type ValueNeeds } from "./validate-value.ts";

export interface EncodedValue {
  readonly format: ValueFormat;
  readonly bytes: Uint8Array;
}

/** Turns stored bytes into a value: {@link decodeValue}, or `decodeWithBuffers`. */
export type Decode = (format: ValueFormat, bytes: Uint8Array) => unknown;

/** Wraps a value that is packed as a msgpack extension. Not exported, so user values never contain one. */
class StandIn<T> {
  readonly subject: T;
  constructor(subject: T) {
    this.subject = subject;
  }
}
class PackedMap extends StandIn<readonly unknown[]> {}
class PackedText extends StandIn<string> {}
class PackedNegativeZero extends StandIn<number> {}
class PackedError extends StandIn<readonly unknown[]> {}
class PackedView extends StandIn<ArrayBufferView | ArrayBuffer> {}

const subjectOf = <T>({ subject }: StandIn<T>): T => subject;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

// `validate-msgpack.ts` lists the same extension types. Registering them process-wide is harmless: only this
// file packs these classes, and the project's other decoders reject all extensions. Errors and typed arrays
// use msgpackr's own type numbers and format, so an application that also uses msgpackr is unaffected.
addExtension({ Class: PackedMap, type: 0x6d, write: subjectOf, read: unpackMap });
addExtension({ Class: PackedError, type: 0x65, write: subjectOf, read: unpackError });
addExtension({
  Class: PackedView,
  type: 0x74,
  pack: ({ subject }: PackedView) => packView(subject),
  unpack: unpackView,
});
addExtension({
  Class: PackedNegativeZero,
  type: 0x6e,
  pack: () => Uint8Array.of(0),
  unpack: () => -0,
});
addExtension({
  Class: PackedText,
  type: 0x6f,
  pack: ({ subject }: PackedText) => encoder.encode(subject),
  unpack: (bytes: Uint8Array) => decoder.decode(bytes),
});

const packr = new Packr({ useRecords: false, moreTypes: true, variableMapSize: true });
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true, copyBuffers: true });

/** Values up to this length use Node's Buffer pool, which serves only sizes below half of its own. */
const SHORT = 1_024;

const DECIMAL = /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/;

/**
 * Serialises a value into a new buffer, so that the caller may modify the value afterwards.
 * @throws {CacheError} ERR_INVALID_ARGUMENT for an unstorable value; ERR_TOO_LARGE beyond `bytesMax`
 */
export function encodeValue(value: unknown, bytesMax: number): EncodedValue {
  const encoded = encode(value, bytesMax);
  if (encoded.bytes.length > bytesMax) throw tooLarge(encoded.bytes.length, bytesMax);
  return encoded;
}

function encode(value: unknown, bytesMax: number): EncodedValue {
  if (typeof value === "string" && isWellFormed(value)) {
    // Check the size before encoding: UTF-8 takes at least one byte per UTF-16 code unit.
    if (value.length > bytesMax) throw tooLarge(value.length, bytesMax);
    return { format: VALUE_FORMAT.text, bytes: bytesOf(value) };
  }
  if (types.isUint8Array(value)) {
    if (value.length > bytesMax) throw tooLarge(value.length, bytesMax);
    return { format: VALUE_FORMAT.bytes, bytes: copyOf(value) };
  }
  if (typeof value === "number" && Number.isFinite(value) && !Object.is(value, -0)) {
    return { format: VALUE_FORMAT.number, bytes: bytesOf(String(value)) };
  }
  if (value === undefined) {
    throw new CacheError(
      "ERR_INVALID_ARGUMENT",
      "Value must not be undefined, because get returns undefined for a miss (store null instead)",
      { details: { argument: "value" }, applied: "no" },
    );
  }
  return { format: VALUE_FORMAT.msgpack, bytes: pack(value) };
}

// Short values use the Buffer pool: allocating a separate array takes several times as long.

function bytesOf(text: string): Uint8Array {
  return text.length > SHORT ? encoder.encode(text) : plain(Buffer.from(text));
}

function copyOf(bytes: Uint8Array): Uint8Array {
  return bytes.length > SHORT ? new Uint8Array(bytes) : plain(Buffer.from(bytes));
}

/** Returns a plain Uint8Array view. A Buffer's `slice` does not copy, and msgpackr would return Buffers. */
function plain({ buffer, byteOffset, length }: Uint8Array): Uint8Array {
  return new Uint8Array(buffer, byteOffset, length);
}

/** Encodes a value as msgpack. Errors from its getters, proxies or `toJSON` become ERR_INVALID_ARGUMENT. */
function pack(value: unknown): Uint8Array {
  try {
    const needs = checkValue(value);
    return packr.pack(needs === undefined ? value : rebuild(value, needs));
  } catch (error) {
    if (error instanceof CacheError) throw error;
    const reason = (error instanceof Error ? error.message : String(error)).slice(0, 100);
    throw new CacheError("ERR_INVALID_ARGUMENT", `Value cannot be stored: reading it failed (${reason})`, {
      details: { argument: "value" },
      applied: "no",
      cause: error,
    });
  }
}

/**
 * Decodes stored bytes into a value that shares no memory with them.
 * @throws {CacheError} ERR_PROTOCOL when the bytes are invalid, as when another kind of client wrote them
 */
export function decodeValue(format: ValueFormat, bytes: Uint8Array): unknown {
  if (hasMetadata(format, bytes)) {
    const bare = bareValue({ format, value: bytes });
    return decodeValue(bare.format, bare.value);
  }
  switch (format) {
    case VALUE_FORMAT.bytes:
      return new Uint8Array(bytes);
    case VALUE_FORMAT.text:
      return decodeText(bytes);
    case VALUE_FORMAT.number: {
      const text = decodeText(bytes);
      const value = DECIMAL.test(text) ? Number(text) : Number.NaN;
      if (!Number.isFinite(value)) throw undecodable("it is not a decimal number");
      return value;
    }
    default:
      return unpack(bytes);
  }
}

function decodeText(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch (error) {
    throw undecodable("it is not valid UTF-8", error);
  }
}

function unpack(bytes: Uint8Array): unknown {
  const problem = scanValue(bytes);
  if (problem !== undefined) throw undecodable(problem);
  try {
    return unpackr.unpack(plain(bytes));
  } catch (error) {
    throw undecodable("its msgpack contents are malformed", error);
  }
}

function unpackMap(entries: unknown): Map<unknown, unknown> {
  if (!Array.isArray(entries) || entries.length % 2 !== 0)
    throw new TypeError("A stored Map must be a list of keys and values");
  const map = new Map<unknown, unknown>();
  for (let index = 0; index < entries.length; index += 2) map.set(entries[index], entries[index + 1]);
  return map;
}

/** Copies a value, wrapping the parts that need a msgpack extension. `checkValue` has bounded the depth. */
function rebuild(value: unknown, needs: ValueNeeds): unknown {
  const subject = jsonOf(value);
  if (typeof subject === "string") return needsExtension(subject) ? new PackedText(subject) : subject;
  if (typeof subject === "number") return needsExtension(subject) ? new PackedNegativeZero(subject) : subject;
  if (typeof subject !== "object" || subject === null) return subject;
  const part = (one: unknown): unknown => rebuild(one, needs);
  switch (kindOf(subject)) {
    case "array":
      return Array.from(subject as readonly unknown[], part);
    case "buffer":
    case "view":
      return new PackedView(subject as ArrayBufferView | ArrayBuffer);
    case "date":
      return new Date((subject as Date).getTime());
    case "error":
      return new PackedError(packError(subject as Error, (name) => needs.isLeftOut(subject, name)).map(part));
    case "map":
      return new PackedMap([...(subject as ReadonlyMap<unknown, unknown>)].flat().map(part));
    case "object":
      return Object.fromEntries(Object.entries(subject).map(([key, one]) => [key, part(one)]));
    case "pattern":
      return new RegExp((subject as RegExp).source, (subject as RegExp).flags);
    case "set":
      return new Set([...(subject as ReadonlySet<unknown>)].map(part));
  }
}

function tooLarge(bytes: number, bytesMax: number): CacheError {
  return new CacheError(
    "ERR_TOO_LARGE",
    `Value must be at most ${bytesMax} bytes (${formatBytes(bytesMax)}), received ${bytes}`,
    { details: { bytes, bytesMax }, applied: "no" },
  );
}

function undecodable(reason: string, cause?: unknown): CacheError {
  return new CacheError("ERR_PROTOCOL", `The stored value cannot be decoded: ${reason}`, { cause });
}
