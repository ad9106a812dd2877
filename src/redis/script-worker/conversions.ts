// Conversions between Redis replies and Lua values, for RESP2 and RESP3.

import {
  DoubleReply,
  ErrorReply,
  MapReply,
  NULL_ARRAY,
  PairsReply,
  type Protocol,
  RawReply,
  type Reply,
  SetReply,
  Simple,
} from "../protocol/reply.ts";
import { toInt64 } from "../scripts/lua/c-integers.ts";
import { LUA_NULL, type LuaTable, type LuaValue, TOO_DEEP } from "../scripts/lua/lua.ts";
import { formatNumber } from "../scripts/lua/number-format.ts";
import { bigNumberLine, errorLine, statusLine, untilZero } from "../scripts/status-and-error-replies.ts";

/** Builds the Lua table `{err = text}`, by which a command reports an error to a script. */
export function errorTable(text: string): LuaValue {
  return new Map([["err", text]]);
}

/** Encodes text as UTF-8, and returns the bytes as a Latin-1 string, the form that Lua strings have here. */
export function utf8Bytes(text: string): string {
  return Buffer.from(text).toString("latin1");
}

/** Converts a command's reply into the Lua value that `redis.call` returns. */
export function valueOfReply(reply: Reply, protocol: 2 | 3): LuaValue {
  if (reply === null || reply === NULL_ARRAY) return protocol === 3 ? undefined : false;
  if (reply instanceof Uint8Array) return Buffer.from(reply).toString("latin1");
  if (typeof reply === "string") return utf8Bytes(reply);
  if (typeof reply === "number" || typeof reply === "bigint") return Number(reply);
  if (reply instanceof Simple) return new Map([["ok", reply.text]]);
  if (reply instanceof ErrorReply) return errorTable(utf8Bytes(reply.text));
  if (Array.isArray(reply)) return reply.map((item: Reply) => valueOfReply(item, protocol));
  if (reply instanceof DoubleReply)
    return protocol === 2 ? reply.text : new Map([["double", Number(reply.text.replace("inf", "Infinity"))]]);
  if (reply instanceof PairsReply && protocol === 3) return valueOfReply(reply.pairs, protocol);
  // The remaining reply types are maps, sets and pairs. In RESP2 they become flat arrays.
  const items = (reply as MapReply | SetReply | PairsReply).items.map((item) => valueOfReply(item, protocol));
  if (protocol === 2) return items;
  if (reply instanceof SetReply) return new Map([["set", new Map(items.map((item) => [item, true]))]]);
  const pairs = items.flatMap((key, at) => (at % 2 === 0 ? [[key, items[at + 1]] as const] : []));
  return new Map([["map", new Map(pairs)]]);
}

/** The RESP version of the client's connection, and the version that the script set with `redis.setresp`. */
export interface Protocols {
  readonly client: Protocol;
  readonly script: Protocol;
}

/** Converts a script's return value into a RESP reply. */
export function replyOf(value: LuaValue, protocols: Protocols): Reply {
  if (typeof value === "string") return Buffer.from(value, "latin1");
  if (typeof value === "number") return toInt64(value);
  if (typeof value === "boolean") return booleanReply(value, protocols);
  if (value === undefined || value === LUA_NULL) return null;
  if (value === TOO_DEEP) return new ErrorReply("ERR reached lua stack limit");
  const table = value as LuaTable;
  const typed = scalarReply(table, protocols.client) ?? collectionReply(table, protocols);
  if (typed !== undefined) return typed;
  const items: Reply[] = [];
  for (let index = 1; table.get(index) !== undefined; index++)
    items.push(replyOf(table.get(index), protocols));
  return items;
}

function booleanReply(value: boolean, { client, script }: Protocols): Reply {
  if (script === 2) return value ? 1 : null;
  return client === 2 ? Number(value) : new RawReply(Buffer.from(value ? "#t\r\n" : "#f\r\n"));
}

/** Converts a Lua table such as `{ok = "DONE"}` or `{err = "..."}` to a reply; `undefined` for others. */
function scalarReply(table: LuaTable, protocol: Protocol): Reply | undefined {
  const [problem, status, double] = [table.get("err"), table.get("ok"), table.get("double")];
  if (typeof problem === "string") return errorLine(problem);
  if (typeof status === "string") return statusLine(status);
  if (typeof double === "number") return new DoubleReply(formatNumber(double, 17));
  const [digits, verbatim] = [table.get("big_number"), table.get("verbatim_string")];
  if (typeof digits === "string") return bigNumberLine(digits, protocol);
  return verbatim instanceof Map ? verbatimReply(verbatim, protocol) : undefined;
}

/** Builds a RESP3 verbatim string. The format tag is cut or padded with spaces to three characters. */
function verbatimReply(fields: LuaTable, protocol: Protocol): Reply | undefined {
  const [format, text] = [fields.get("format"), fields.get("string")];
  if (typeof format !== "string" || typeof text !== "string") return undefined;
  if (protocol === 2) return Buffer.from(text, "latin1");
  const body = `${untilZero(format).slice(0, 3).padEnd(3)}:${text}`;
  return new RawReply(Buffer.from(`=${body.length}\r\n${body}\r\n`, "latin1"));
}

/** Converts `{map = t}` to a map reply, and `{set = t}` to a set reply of the keys of `t`. */
function collectionReply(table: LuaTable, protocols: Protocols): Reply | undefined {
  const [map, set] = [table.get("map"), table.get("set")];
  const convert = (item: LuaValue): Reply => replyOf(item, protocols);
  if (map === TOO_DEEP || set === TOO_DEEP) return convert(TOO_DEEP);
  if (map instanceof Map) return new MapReply([...map].flat().map(convert));
  return set instanceof Map ? new SetReply([...set.keys()].map(convert)) : undefined;
}
