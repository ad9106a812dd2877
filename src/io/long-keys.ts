// Redis keys above the core's limit of 1,024 bytes. Commands use the whole key. Where an operation enters the
// core, the key is shortened with its SHA-256 (`base/database-keys.ts`), and the whole key is added to the
// entry's metadata, from which listings and exports read it.
//
// A separate entry for the whole key could be evicted without the value, or the value without it.

import { createHash } from "node:crypto";
import { isShortenedKey, SHORTENED_LENGTH_MIN, shortenedKey } from "../base/database-keys.ts";
import { hasMetadata, longKeyOf, withMetadata } from "../core/entry-metadata.ts";
import { type Change, type Entry, VALUE_FORMAT } from "../core/messages/values.ts";
import { KEY_BYTES_MAX } from "../wire/limits.ts";

/** The longest key of a Redis client. A metadata header holds less than 64 KiB. */
export const LONG_KEY_BYTES_MAX = 60 * 1024;

type Value = Pick<Entry, "format" | "value">;

/** Whether a qualified key is stored shortened: it is too long, or could be mistaken for a shortened one. */
export function isLongKey(qualified: string): boolean {
  if (qualified.length < SHORTENED_LENGTH_MIN) return false;
  return Buffer.byteLength(qualified) > KEY_BYTES_MAX || isShortenedKey(qualified);
}

/** The key under which the core stores a qualified key. */
export function storedKeyOf(qualified: string): string {
  if (!isLongKey(qualified)) return qualified;
  return shortenedKey(qualified, createHash("sha256").update(qualified).digest("base64url"));
}

/** The qualified key in the entry under a shortened key; `undefined` if the entry has none, or another. */
export function longKeyIn(stored: string, { format, value }: Value): string | undefined {
  if (!hasMetadata(format, value)) return undefined;
  const qualified = Buffer.from(longKeyOf(value)).toString();
  return storedKeyOf(qualified) === stored ? qualified : undefined;
}

/**
 * Converts a write of a qualified key to the write of its stored key. Returns `undefined` for a long key if
 * the core would compute the value, which would then lack the key. The command must read, modify and write.
 */
export function storedChangeOf(qualified: string, change: Change): Change | undefined {
  if (change.type === "commit") {
    const items = change.items.map((item) => ({ ...withKey(item.key, item), key: storedKeyOf(item.key) }));
    return { ...change, items };
  }
  if (change.type === "set" || change.type === "put") return withKey(qualified, change);
  const computesValue = change.type === "increment" || change.type === "edit";
  return computesValue && isLongKey(qualified) ? undefined : change;
}

/** Adds a long key to the metadata of a value that has none. Returns other writes unchanged. */
function withKey<Write extends Value>(qualified: string, write: Write): Write {
  if (write.value === undefined || !isLongKey(qualified)) return write;
  const metadata = { staleMs: 0, loadMs: 0, tags: [], longKey: Buffer.from(qualified) };
  return { ...write, format: VALUE_FORMAT.msgpack, value: withMetadata(write.value, write.format, metadata) };
}
