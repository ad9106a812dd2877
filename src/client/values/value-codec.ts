// Value serialisation. Strings, bytes and plain numbers are stored as they are, so that other clients and
// `increment` can read them; everything else is msgpack, which nodes never parse. So is a string that UTF-8
// cannot encode (`wtf8.ts`).
//
// Plain data, which most values are, is validated and converted in one pass. If any part is not plain or not
// valid, the general codec (`full-msgpack-codec.ts`) handles the whole value instead, and reports any error.

import { types } from "node:util";
import { argumentError } from "../../base/errors.ts";
import {
  collectionBytesBound,
  collectionKindOf,
  fieldPayload,
} from "../../core/collections/collection-format.ts";
import { VALUE_FORMAT, type ValueFormat } from "../../core/messages/values.ts";
import { bareValue, hasMetadata } from "../../core/shared/entry-metadata.ts";
import { CollectionValue, decodeCollection, encodeCollection } from "./collection-value.ts";
import { FastMsgpackDecoder, NOT_PLAIN } from "./fast-msgpack-decoder.ts";
import { FastMsgpackEncoder } from "./fast-msgpack-encoder.ts";
import { packGeneral, undecodable, unpackGeneral } from "./full-msgpack-codec.ts";
import { hasRecords } from "./msgpack-record-format.ts";
import { Shapes } from "./shapes.ts";
import { ownBuffer } from "./typed-arrays.ts";
import { isWellFormed, tooLarge } from "./validate-value.ts";

export interface EncodedValue {
  readonly format: ValueFormat;
  readonly bytes: Uint8Array;
}

/** Turns stored bytes into a value: {@link decodeValue}, or `decodeWithBuffers`. */
export type Decode = (format: ValueFormat, bytes: Uint8Array) => unknown;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const shapes = new Shapes();
const writer = new FastMsgpackEncoder(shapes);
const reader = new FastMsgpackDecoder(shapes);

/** Encoded values up to this length are allocated from Node's Buffer pool, which serves only small sizes. */
const SHORT = 1_024;

/** Longer texts are encoded here and then copied, which is faster than measuring their size first. */
const scratch = Buffer.allocUnsafeSlow(1024 * 1024);
/** The most bytes that UTF-8 needs for one UTF-16 code unit. */
const UNIT_BYTES_MAX = 3;

const DECIMAL = /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/;

/**
 * Serialises a value into a new buffer, so that the caller may modify the value afterwards.
 * @param useRecords Whether objects are stored as records (`msgpack-record-format.ts`).
 * @throws {CacheError} ERR_INVALID_ARGUMENT for an unstorable value; ERR_TOO_LARGE beyond `bytesMax`
 */
export function encodeValue(value: unknown, bytesMax: number, useRecords = false): EncodedValue {
  const isCollection = value instanceof CollectionValue;
  const encoded = isCollection
    ? { format: VALUE_FORMAT.msgpack, bytes: encodeCollection(value, (one) => encodeField(one, bytesMax)) }
    : encode(value, bytesMax, useRecords);
  const limit = isCollection ? collectionBytesBound(bytesMax) : bytesMax;
  if (encoded.bytes.length > limit) throw tooLarge(encoded.bytes.length, limit);
  return encoded;
}

/** Serialises the value of a hash field, together with its format. */
export function encodeField(value: unknown, bytesMax: number): Uint8Array {
  const { format, bytes } = encode(value, bytesMax, false);
  return fieldPayload(format, bytes);
}

function encode(value: unknown, bytesMax: number, useRecords: boolean): EncodedValue {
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
    throw argumentError(
      "value",
      "Value must not be undefined, because get returns undefined for a miss (store null instead)",
    );
  }
  return { format: VALUE_FORMAT.msgpack, bytes: pack(value, bytesMax, useRecords) };
}

// Short values use the Buffer pool: allocating a separate array takes several times as long.

function bytesOf(text: string): Uint8Array {
  if (text.length <= SHORT) return plain(Buffer.from(text));
  if (UNIT_BYTES_MAX * text.length > scratch.length) return encoder.encode(text);
  return copyOf(scratch.subarray(0, scratch.write(text)));
}

function copyOf(bytes: Uint8Array): Uint8Array {
  return bytes.length > SHORT ? new Uint8Array(bytes) : plain(Buffer.from(bytes));
}

/** Views a Buffer's memory as a plain Uint8Array, whose `slice` copies (a Buffer's `slice` does not). */
function plain({ buffer, byteOffset, length }: Uint8Array): Uint8Array {
  return new Uint8Array(buffer, byteOffset, length);
}

function pack(value: unknown, bytesMax: number, useRecords: boolean): Uint8Array {
  const bytes = packPlain(value, bytesMax, useRecords);
  return (
    bytes ?? packGeneral(value, bytesMax, useRecords ? (copy) => packPlain(copy, bytesMax, true) : undefined)
  );
}

function packPlain(value: unknown, bytesMax: number, useRecords: boolean): Uint8Array | undefined {
  const bytes = writer.write(value, useRecords, bytesMax);
  return bytes && copyOf(bytes);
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
  const kind = format === VALUE_FORMAT.msgpack ? collectionKindOf({ format, value: bytes }) : undefined;
  return kind === undefined ? decodeSingle(format, bytes) : decodeCollection(kind, bytes, decodeSingle);
}

function decodeSingle(format: ValueFormat, bytes: Uint8Array): unknown {
  switch (format) {
    case VALUE_FORMAT.bytes:
      return ownBuffer(bytes);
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
  const value = reader.read(bytes);
  if (value !== NOT_PLAIN) return value;
  if (hasRecords(bytes)) throw undecodable("its records are malformed");
  return unpackGeneral(bytes);
}
