// Encodes what a database driver returned, so that Drizzle maps a hit to the same rows as a miss. It uses
// V8's serializer, because the cache's own encoding does not tell a Buffer from a Uint8Array, and refuses
// JSON with a `__proto__` property.

import { deserialize, serialize } from "node:v8";
import { CacheError } from "../../base/errors.ts";

/** @throws {CacheError} ERR_INVALID_ARGUMENT when a row has an object that would lose its class */
export function encodeResult(result: unknown): Uint8Array {
  const rows = withoutMetadata(result);
  if (isPlain(rows)) return serialize(rows);
  throw new CacheError(
    "ERR_INVALID_ARGUMENT",
    "The driver returned an instance of a class: create it in the column's fromDriver instead",
    { applied: "no" },
  );
}

export function decodeResult(bytes: Uint8Array): unknown {
  // Buffers in the result share the memory of the input, which the near cache may hold.
  return deserialize(Buffer.from(bytes));
}

/** Keeps the rows where Drizzle looks for them, and drops the driver's parsers and column definitions. */
function withoutMetadata(result: unknown): unknown {
  if (Array.isArray(result)) {
    // mysql2 returns [rows, columns].
    const column: unknown = result[1]?.[0];
    const hasColumns = isObject(column) && "columnType" in column && !isPlain(column);
    return hasColumns ? [result[0]] : Array.from(result, asArray);
  }
  return isObject(result) && "rows" in result ? { rows: withoutMetadata(result.rows) } : result;
}

/** A row of libSQL is an object whose indexes and length are not enumerable. */
function asArray(row: unknown): unknown {
  const isArrayLike = isObject(row) && Object.getOwnPropertyDescriptor(row, "length")?.enumerable === false;
  return isArrayLike ? Array.from(row as ArrayLike<unknown>) : row;
}

/** Compares classes by name, because a test runner such as Jest has its own `Object` and `Date`. */
function isPlain(value: unknown): boolean {
  if (!isObject(value) || ArrayBuffer.isView(value)) return true;
  const name: string = Object.getPrototypeOf(value)?.constructor?.name ?? "Object";
  return ["Object", "Array", "Date", "ArrayBuffer"].includes(name) && Object.values(value).every(isPlain);
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}
