// The fields `db` and `type`, with which tools that dump Redis as JSON Lines describe a key:
//
//   {"db":1,"key":"scores","type":"zset","value":[["ada","12"],["bob","7.5"]]}

import type { CollectionKind } from "../../core/collections/collection-format.ts";
import { collectionIn } from "./collection-json.ts";
import { shown } from "./entry-expiry.ts";

type Fields = Readonly<Record<string, unknown>>;

/** The Redis types that an import can store. */
const TYPES = new Map<string, CollectionKind | "string">([
  ["string", "string"],
  ["hash", "hash"],
  ["set", "set"],
  ["list", "list"],
  ["zset", "sortedSet"],
]);
const INFINITY = /^[+-]?inf(inity)?$/i;

/** Returns the line's fields as an export has them. @throws {Error} if they cannot be stored faithfully */
export function withExportFields(fields: Fields): Fields {
  return withDatabase(withContent(fields));
}

function withDatabase(fields: Fields): Fields {
  const { db, database = db ?? 0, ...others } = fields;
  if (db !== undefined && db !== null && db !== database)
    throw new Error('the line has "db" and "database": keep one');
  const number = typeof database === "string" && /^\d+$/.test(database) ? Number(database) : database;
  const { key, ...content } = others;
  if (key === undefined) return { ...content, database: number };
  return number === 0 ? others : { ...content, redisKey: key, database: number };
}

function withContent(fields: Fields): Fields {
  const { type, value, ...others } = fields;
  if (type === undefined || value === undefined) return fields;
  const name = TYPES.get(String(type).toLowerCase());
  // On a line that is not from Redis, `type` can mean anything.
  if (name === undefined && type !== "stream" && !("db" in fields)) return fields;
  if (name === undefined) throw new Error(`"type" ${shown(type)} is none of ${[...TYPES.keys()].join(", ")}`);
  if (name === "string") return { ...others, value };
  const content = name === "sortedSet" ? scoresIn(value) : value;
  return { ...others, value: collectionIn(name, content) };
}

/** Reads pairs of a member and its score, objects with these fields, or one object of scores by member. */
function scoresIn(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  const items: readonly unknown[] = Array.isArray(value) ? value : Object.entries(value);
  return Object.fromEntries(items.map(scoredMember));
}

function scoredMember(item: unknown): [string, number] {
  const named = Object(item) as Fields;
  const [member, given]: readonly unknown[] = Array.isArray(item)
    ? item
    : [named.member ?? named.value, named.score];
  const score = typeof given === "string" ? parseScore(given) : given;
  if (typeof member === "string" && typeof score === "number" && !Number.isNaN(score)) return [member, score];
  throw new Error('the "value" of a "zset" must be pairs of a member and its score');
}

function parseScore(text: string): number {
  if (INFINITY.test(text)) return text.startsWith("-") ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  return text.trim() === "" ? Number.NaN : Number(text);
}
