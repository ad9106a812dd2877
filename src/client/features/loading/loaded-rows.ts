// Checks what the `load` function of `getOrSetMany` returns. A row that is matched with the wrong key, or
// taken for absent, would stay in the cache, so a doubtful result is refused as a whole.

import { CacheError } from "../../../base/errors.ts";

/** What the `load` function of `getOrSetMany` returns: a Map by key, or an array in the order of its keys. */
export type LoadedRows<T> = ReadonlyMap<string, T> | readonly T[];

/**
 * Returns the row of each key; `undefined` where a Map has none. A Map's other keys are ignored.
 *
 * @param passed The copy of `keys` that `load` has received, and may have changed.
 * @throws {CacheError} ERR_INVALID_ARGUMENT
 */
export function rowsOf(
  result: unknown,
  { keys, passed }: Readonly<Record<"keys" | "passed", readonly string[]>>,
): readonly unknown[] {
  if (Array.isArray(result)) {
    if (result.length !== keys.length)
      throw refusal(`an array of ${result.length} rows for ${keys.length} keys`);
    if (passed.length === keys.length && passed.some((key, index) => key !== keys[index]))
      throw refusal("an array after it had reordered its keys");
    return Array.from(result);
  }
  if (!isMap(result)) throw refusal("neither a Map nor an array");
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
  const advice = "return a Map by key, or an array with one item for each key in their order";
  const options = { details: { argument: "load" }, applied: "no" } as const;
  return new CacheError("ERR_INVALID_ARGUMENT", `The function load returned ${what}: ${advice}`, options);
}
