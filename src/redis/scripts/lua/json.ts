// Converts Lua values to and from JSON, with the same formatting as the `cjson` library in Redis. Strings are
// bytes, so invalid UTF-8 survives a round trip.

import { codeUnitAt } from "../../../base/text/code-units.ts";
import { LUA_NULL, LuaError, type LuaTable, type LuaValue, TOO_DEEP } from "./lua.ts";
import { formatNumber } from "./number-format.ts";

const DIGITS = 14;

/** Implements `cjson.encode`. @throws {LuaError} for a value that JSON cannot represent */
export function toJson(value: LuaValue): string {
  if (value === undefined || value === LUA_NULL) return "null";
  if (typeof value === "string") return `"${value.replace(SPECIAL, escapeOf)}"`;
  if (typeof value === "boolean") return String(value);
  if (typeof value === "number") {
    if (Number.isFinite(value)) return formatNumber(value, DIGITS);
    throw new LuaError("Cannot serialise number: must not be NaN or Inf");
  }
  if (value === TOO_DEEP) throw new LuaError("Cannot serialise, excessive depth or size");
  const table = value as LuaTable;
  const length = lengthOf(table);
  if (length > 0) return `[${Array.from({ length }, (_, index) => toJson(table.get(index + 1))).join(",")}]`;
  return `{${[...table].map(([key, item]) => `${toJson(keyOf(key))}:${toJson(item)}`).join(",")}}`;
}

function keyOf(key: LuaValue): string {
  if (typeof key === "string") return key;
  if (typeof key === "number") return toJson(key);
  const type = typeof key === "boolean" ? "boolean" : key instanceof Map ? "table" : "function";
  throw new LuaError(`Cannot serialise ${type}: table key must be a number or string`);
}

/**
 * Returns the length of a Lua table that is encoded as a JSON array, in which some elements may be nil.
 * Returns 0 for a table that is encoded as an object, including the empty table.
 */
function lengthOf(table: LuaTable): number {
  let length = 0;
  for (const key of table.keys()) {
    if (typeof key !== "number" || key < 1 || !Number.isInteger(key)) return 0;
    length = Math.max(length, key);
  }
  return length > 10 && length > 2 * table.size ? 0 : length;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what has to be escaped
const SPECIAL = /["\\/\x00-\x1f\x7f]/g;
const SHORT: Readonly<Record<string, string>> = {
  ...{ '"': '\\"', "\\": "\\\\", "/": "\\/" },
  ...{ "\b": "\\b", "\t": "\\t", "\n": "\\n", "\f": "\\f", "\r": "\\r" },
};

function escapeOf(character: string): string {
  return SHORT[character] ?? `\\u${codeUnitAt(character, 0).toString(16).padStart(4, "0")}`;
}

/** Implements `cjson.decode`. @throws {LuaError} for invalid JSON */
export function fromJson(json: string): LuaValue {
  // `json` holds one UTF-8 byte per character. Convert non-ASCII `\uXXXX` escapes to that form too.
  const bytes = json.replace(/\\(?:u[0-9a-fA-F]{4}(?:\\u[dD][c-fC-F][0-9a-fA-F]{2})?|.)/g, (escaped) => {
    if (escaped[1] !== "u") return escaped;
    const text = String(JSON.parse(`"${escaped}"`));
    return codeUnitAt(text, 0) < 0x80 && text.length === 1 ? escaped : Buffer.from(text).toString("latin1");
  });
  try {
    return luaOf(JSON.parse(bytes));
  } catch (error) {
    throw new LuaError(
      `Expected value but found invalid token: ${error instanceof Error ? error.message : ""}`,
    );
  }
}

function luaOf(value: unknown): LuaValue {
  if (value === null) return LUA_NULL;
  if (Array.isArray(value)) return value.map(luaOf);
  if (typeof value !== "object") return value as string | number | boolean;
  return new Map(Object.entries(value).map(([key, item]) => [key, luaOf(item)] as const));
}
