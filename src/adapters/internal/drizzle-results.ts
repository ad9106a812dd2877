// Encodes what a database driver returned, so that Drizzle maps a hit to the same rows as a miss. It uses
// V8's serializer, because the cache's own encoding does not tell a Buffer from a Uint8Array, and refuses
// JSON with a `__proto__` property.

import { types } from "node:util";
import { deserialize, serialize } from "node:v8";
import { CacheError } from "../../base/errors.ts";
import { isPlainObject } from "../../base/is-record.ts";

/** @throws {CacheError} ERR_INVALID_ARGUMENT when the value has an object that would lose its class */
export function encodeResult(result: unknown): Uint8Array {
  if (isPlain(result)) return serialize(result);
  throw new CacheError(
    "ERR_INVALID_ARGUMENT",
    "A row or parameter has an instance of a class: convert it in the column's fromDriver and toDriver",
  );
}

export function decodeResult(bytes: Uint8Array): unknown {
  // Buffers in the result share the memory of the input, which the near cache may hold.
  return deserialize(Buffer.from(bytes));
}

function isPlain(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return true;
  if (ArrayBuffer.isView(value) || types.isDate(value) || types.isArrayBuffer(value)) return true;
  return (Array.isArray(value) || isPlainObject(value)) && Object.values(value).every(isPlain);
}
