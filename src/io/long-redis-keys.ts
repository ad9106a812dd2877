// Supports Redis keys that are longer than the store's limit of 1,024 bytes. Such a key is stored under a
// shortened form that includes its SHA-256 (`base/keys/redis-key-encoding.ts`). The full key goes into the
// entry's metadata, where key listings and exports find it. A "qualified" key is a full key with its database
// prefix.
//
// The full key is not kept in an entry of its own, because eviction could then separate it from its value.

import { createHash } from "node:crypto";
import { isShortenedKey, SHORTENED_LENGTH_MIN, shortenedKey } from "../base/keys/redis-key-encoding.ts";
import { type Change, type Entry, VALUE_FORMAT } from "../core/messages/values.ts";
import { appendixOf, hasMetadata, withMetadata } from "../core/shared/entry-metadata.ts";
import { KEY_BYTES_MAX } from "../wire/limits.ts";

/** The longest key that a Redis client may use. It must fit in an entry's metadata (under 64 KiB). */
export const LONG_KEY_BYTES_MAX = 60 * 1024;

type Value = Pick<Entry, "format" | "value">;

/** Whether a key must be shortened for storage: it is too long, or it could collide with a shortened key. */
export function isLongKey(qualified: string): boolean {
  if (qualified.length < SHORTENED_LENGTH_MIN) return false;
  return Buffer.byteLength(qualified) > KEY_BYTES_MAX || isShortenedKey(qualified);
}

/** Returns the key to use in the store: the key itself, or a hashed short form if it is too long. */
export function storedKeyOf(qualified: string): string {
  if (!isLongKey(qualified)) return qualified;
  return shortenedKey(qualified, createHash("sha256").update(qualified).digest("base64url"));
}

/**
 * Reads the full key from the metadata of an entry that is stored under a shortened key. Returns `undefined`
 * if the metadata has no full key, or one that does not shorten to `stored`.
 */
export function longKeyIn(stored: string, { format, value }: Value): string | undefined {
  if (!hasMetadata(format, value)) return undefined;
  const qualified = Buffer.from(appendixOf(value)).toString();
  return storedKeyOf(qualified) === stored ? qualified : undefined;
}

/**
 * Prepares a write for the store: if its key is too long, adds the full key to the value's metadata. Returns
 * `undefined` for an increment or edit of a long key, because the node computes that value and would omit the
 * full key. The Redis command must then do its own read-modify-write.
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

/** Adds the full key to the value's metadata if the key must be shortened. Other writes are unchanged. */
function withKey<Write extends Value>(qualified: string, write: Write): Write {
  if (write.value === undefined || !isLongKey(qualified)) return write;
  const metadata = { staleMs: 0, loadMs: 0, tags: [], longKey: Buffer.from(qualified) };
  return { ...write, format: VALUE_FORMAT.msgpack, value: withMetadata(write.value, write.format, metadata) };
}
