// Encodes and decodes every storable value as msgpack, in two passes: validation, then msgpackr. This is the
// general path. `fast-msgpack-encoder.ts` and `fast-msgpack-decoder.ts` handle plain data in one pass, with
// the same results.
//
// A Map is encoded as a msgpack extension, because msgpack maps decode as plain objects. Extensions also
// preserve -0 and a string's leading byte order mark. A value is copied first only if it needs conversion.
//
// A string with half a surrogate pair is stored as an ordinary msgpack string, which every release reads. It
// is an extension only for msgpackr, so its header is replaced after encoding and before decoding.

import { assert } from "../../base/assert.ts";
import { CacheError, messageOf } from "../../base/errors.ts";
import { utf8Bytes } from "../../base/text/utf8.ts";
import { addExtension, Packr, Unpackr } from "../../wire/msgpack.ts";
import { packError, unpackError } from "./error-codec.ts";
import { writeHead, writeTextHeader } from "./msgpack-heads.ts";
import { kindOf } from "./object-kinds.ts";
import { packView, unpackView } from "./typed-arrays.ts";
import { CUT_TEXT, type CutText, scanValue } from "./validate-msgpack.ts";
import { checkValue, isCut, jsonOf, needsExtension, type ValueNeeds } from "./validate-value.ts";
import { decodeWtf8, SURROGATE_LEAD } from "./wtf8.ts";

/** Wraps a value that is packed as a msgpack extension. Not exported, so user values never contain one. */
class StandIn<T> {
  readonly subject: T;
  constructor(subject: T) {
    this.subject = subject;
  }
}
class PackedMap extends StandIn<readonly unknown[]> {}
class PackedText extends StandIn<string> {}
class PackedCutText extends StandIn<string> {}
class PackedNegativeZero extends StandIn<number> {}
class PackedError extends StandIn<readonly unknown[]> {}
class PackedView extends StandIn<ArrayBufferView | ArrayBuffer> {}

const subjectOf = <T>({ subject }: StandIn<T>): T => subject;

/** The size of the header of a msgpack ext 32. */
const HEADER_BYTES_MAX = 6;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

// Registers the msgpack extensions; `validate-msgpack.ts` must list the same types.
// Ringhold's other decoders reject all extensions.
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
addExtension({
  Class: PackedCutText,
  type: CUT_TEXT,
  pack: ({ subject }: PackedCutText) => utf8Bytes(subject),
  unpack: (bytes: Uint8Array) => decodeWtf8(Buffer.from(bytes)),
});

const packr = new Packr({ useRecords: false, moreTypes: true, variableMapSize: true });
const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true, copyBuffers: true });

/**
 * Encodes a value as msgpack. Errors from its getters, proxies or `toJSON` become ERR_INVALID_ARGUMENT.
 *
 * @param packCopy An encoder to try before msgpackr. It gets a copy of `value` in which plain objects
 * replace class instances.
 * @throws {CacheError} as `checkValue` does
 */
export function packGeneral(
  value: unknown,
  bytesMax: number = Number.POSITIVE_INFINITY,
  packCopy?: (copy: unknown) => Uint8Array | undefined,
): Uint8Array {
  try {
    const needs = checkValue(value, { bytesMax, useRecords: packCopy !== undefined });
    if (needs === undefined && packCopy === undefined) return packr.pack(value);
    const copy = rebuild(value, needs);
    return packCopy?.(copy) ?? withPlainTexts(packr.pack(copy));
  } catch (error) {
    if (error instanceof CacheError) throw error;
    const reason = messageOf(error).slice(0, 100);
    throw new CacheError(
      "ERR_INVALID_ARGUMENT",
      `Value cannot be stored: accessing one of its properties threw an error (${reason})`,
      {
        details: { argument: "value" },
        applied: "no",
        cause: error,
      },
    );
  }
}

/** Decodes untrusted msgpack. @throws {CacheError} ERR_PROTOCOL when the bytes are invalid */
export function unpackGeneral(stored: Uint8Array): unknown {
  const scanned = scanValue(stored);
  if (typeof scanned === "string") throw undecodable(scanned);
  const bytes = withHeaders(stored, scanned, (view, size) =>
    writeHead(view, writeHead(view, 0, 0xc9, 4, size), CUT_TEXT),
  );
  try {
    // Given a Buffer, msgpackr decodes binary fields as Buffers. A plain Uint8Array is an extension.
    return unpackr.unpack(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
  } catch (error) {
    throw undecodable("its msgpack contents are malformed", error);
  }
}

function withPlainTexts(bytes: Uint8Array): Uint8Array {
  if (!Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(SURROGATE_LEAD)) return bytes;
  const scanned = scanValue(bytes);
  assert(typeof scanned !== "string", "a checked value is packed as valid msgpack");
  return withHeaders(bytes, scanned, (view, size) => writeTextHeader(view, 0, size));
}

/** Replaces the headers of strings. `write` writes one at offset 0, and returns its size. */
function withHeaders(
  bytes: Uint8Array,
  texts: readonly CutText[],
  write: (view: DataView, textSize: number) => number,
): Uint8Array {
  if (texts.length === 0) return bytes;
  const result = new Uint8Array(bytes.length + HEADER_BYTES_MAX * texts.length);
  let [from, at] = [0, 0];
  for (const [head, start, end] of texts) {
    result.set(bytes.subarray(from, head), at);
    at += head - from;
    at += write(new DataView(result.buffer, at), end - start);
    from = start;
  }
  result.set(bytes.subarray(from), at);
  return result.subarray(0, at + bytes.length - from);
}

function unpackMap(entries: unknown): Map<unknown, unknown> {
  if (!Array.isArray(entries) || entries.length % 2 !== 0)
    throw new TypeError("A stored Map must be a list of keys and values");
  const map = new Map<unknown, unknown>();
  for (let index = 0; index < entries.length; index += 2) map.set(entries[index], entries[index + 1]);
  return map;
}

/** Copies a value, wrapping the parts that need a msgpack extension. `checkValue` has bounded the depth. */
function rebuild(value: unknown, needs: ValueNeeds | undefined): unknown {
  const subject = jsonOf(value);
  if (isCut(subject)) return new PackedCutText(subject as string);
  if (typeof subject === "string") return needsExtension(subject) ? new PackedText(subject) : subject;
  if (typeof subject === "number") return needsExtension(subject) ? new PackedNegativeZero(subject) : subject;
  if (typeof subject !== "object" || subject === null) return subject;
  const part = (one: unknown): unknown => rebuild(one, needs);
  switch (kindOf(subject)) {
    case "array":
      return Array.from(subject as readonly unknown[], part);
    case "buffer":
    case "view":
      return subject.constructor === Buffer
        ? subject
        : new PackedView(subject as ArrayBufferView | ArrayBuffer);
    case "date":
      return new Date((subject as Date).getTime());
    case "error":
      return new PackedError(
        packError(subject as Error, (name) => needs?.isLeftOut(subject, name) === true).map(part),
      );
    case "map":
      return new PackedMap([...(subject as ReadonlyMap<unknown, unknown>)].flat().map(part));
    case "object": {
      const entries = Object.entries(subject).map(([key, one]) => [key, part(one)] as const);
      if (!entries.some(([key]) => isCut(key))) return Object.fromEntries(entries);
      // msgpackr writes a Map as it writes an object, and its keys can be extensions.
      return new Map(entries.map(([key, one]) => [isCut(key) ? new PackedCutText(key) : key, one]));
    }
    case "pattern":
      return new RegExp((subject as RegExp).source, (subject as RegExp).flags);
    case "set":
      return new Set([...(subject as ReadonlySet<unknown>)].map(part));
  }
}

/** The error for stored bytes that are not a valid value. */
export function undecodable(reason: string, cause?: unknown): CacheError {
  return new CacheError("ERR_PROTOCOL", `The stored value cannot be decoded: ${reason}`, { cause });
}
