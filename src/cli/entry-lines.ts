// Entries as lines of JSON, one a line, for people and for programs:
//
//   {"key":"user:1","value":{"name":"Ada"},"expiresAt":"2027-01-01T00:00:00.000Z","tags":["users"]}
//
// JSON cannot say all that a cache holds. Bytes stand as base64 in `bytes` instead of `value`, and what would
// come back as something else (a Map, a Date, an integer beyond 2^53) in `packed`, which only Ringhold reads.

import { isDeepStrictEqual } from "node:util";
import { deserialize, serialize } from "node:v8";
import { parseJson } from "./value-text.ts";

/** What a line tells. */
export interface LineEntry {
  readonly key: string;
  readonly value: unknown;
  /** Milliseconds since 1970; `undefined` for never. */
  readonly expiresAt?: number | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly pinned?: boolean | undefined;
}

/** The entry as JSON, without a line end. */
export function lineOf({ key, value, expiresAt, tags, pinned }: LineEntry): string {
  const until = expiresAt === undefined ? undefined : new Date(expiresAt).toISOString();
  return JSON.stringify({ key, ...contentOf(value), expiresAt: until, tags, pinned });
}

function contentOf(value: unknown): object {
  if (value instanceof Uint8Array) return { bytes: Buffer.from(value).toString("base64") };
  return isPlain(value) ? { value } : { packed: serialize(value).toString("base64") };
}

function isPlain(value: unknown): boolean {
  try {
    return isDeepStrictEqual(parseJson(JSON.stringify(value)), value);
  } catch {
    // No JSON at all, as `undefined` or a bigint.
    return false;
  }
}

/** The entry on the line. @throws {Error} saying what is wrong with it */
export function parseLine(line: string): LineEntry {
  const raw = parseJson(line);
  if (typeof raw !== "object" || raw === null || Array.isArray(raw)) throw new Error("it is no JSON object");
  const { key, expiresAt, tags, pinned, ...content } = raw as Readonly<Record<string, unknown>>;
  if (typeof key !== "string" || key === "") throw new Error('it has no "key"');
  if (tags !== undefined && !(Array.isArray(tags) && tags.every((tag) => typeof tag === "string")))
    throw new Error('"tags" is no list of texts');
  if (pinned !== undefined && typeof pinned !== "boolean")
    throw new Error('"pinned" is neither true nor false');
  return {
    key,
    value: valueIn(content),
    expiresAt: instantIn(expiresAt),
    tags: tags as string[] | undefined,
    pinned,
  };
}

function valueIn(content: Readonly<Record<string, unknown>>): unknown {
  const names = ["value", "bytes", "packed"].filter((name) => name in content);
  if (names.length !== 1) throw new Error('it needs one of "value", "bytes" and "packed"');
  if ("value" in content) return content.value;
  const text = content.bytes ?? content.packed;
  if (typeof text !== "string" || !/^[\w+/-]*=*$/.test(text)) throw new Error(`"${names[0]}" is no base64`);
  const bytes = Buffer.from(text, "base64");
  if ("bytes" in content) return new Uint8Array(bytes);
  try {
    return deserialize(bytes);
  } catch {
    throw new Error('"packed" is damaged');
  }
}

/** As ISO text or in milliseconds. */
function instantIn(raw: unknown): number | undefined {
  if (raw === undefined || raw === null) return undefined;
  const ms = typeof raw === "string" ? Date.parse(raw) : raw;
  if (typeof ms === "number" && Number.isFinite(ms)) return ms;
  throw new Error('"expiresAt" is neither a date such as 2027-01-01T00:00:00Z nor milliseconds since 1970');
}
