// Checks what the `load` function of `getOrSetMany` returns. A row that is matched with the wrong key, or
// taken for absent, would stay in the cache, so a doubtful result is refused as a whole. That includes every
// array: `where id in (...)` returns its rows in any order.

import { argumentError, type CacheError } from "../../../base/errors.ts";

/** What the `load` function of `getOrSetMany` returns: each key's row, or the error of loading it. */
export type LoadedRows<T> = ReadonlyMap<string, T | Error>;

/**
 * Returns the row of each key; `undefined` where the Map has none. Its other keys are ignored.
 *
 * @throws {CacheError} ERR_INVALID_ARGUMENT
 */
export function rowsOf(result: unknown, keys: readonly string[]): readonly unknown[] {
  if (!isMap(result)) throw refusal(Array.isArray(result) ? "an array" : "something other than a Map");
  const rows = keys.map((key) => result.get(key));
  if (rows.includes(undefined))
    for (const key of result.keys())
      if (typeof key !== "string") throw refusal("a Map with a key that is not a string");
  return rows;
}

/** Checks by duck typing, to accept the Maps of another realm, such as a test environment's. */
function isMap(value: unknown): value is ReadonlyMap<unknown, unknown> {
  const { get, keys } = Object(value) as Partial<ReadonlyMap<unknown, unknown>>;
  return typeof get === "function" && typeof keys === "function";
}

function refusal(what: string): CacheError {
  const advice = "return a Map by key, such as new Map(rows.map((row) => [String(row.id), row]))";
  return argumentError("load", `The function load returned ${what}: ${advice}`);
}
