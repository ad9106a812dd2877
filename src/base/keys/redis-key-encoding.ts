// Maps the keys of Redis clients to stored keys. Redis has numbered databases and allows very long keys, but
// Ringhold's store has neither. Such keys are therefore encoded as ordinary keys with a reserved form, so
// replication, repair, eviction and snapshots need no special cases:
//
//   database 0          the key itself, as in Ringhold's own client (the SDK)
//   database 1 to 15    a prefix such as "\0db:01:", then the key
//   over 1,024 bytes    the first 256 characters of the prefixed key, "\0#", then its SHA-256
//
// A long key is kept in full in its entry's metadata (`io/long-redis-keys.ts`). A *qualified key* is
// a key with its database prefix, before any shortening. The prefix has no braces, so it does not affect
// Redis hash tags. Snapshots contain stored keys, so this encoding must never change.

import { codeUnitAt } from "../text/code-units.ts";

/** The number of Redis databases that clients can `SELECT`: 16, as in Redis's default configuration. */
export const DATABASE_COUNT = 16;

const MARK = "\0db:";
const PREFIXES: readonly string[] = Array.from({ length: DATABASE_COUNT }, (_, database) =>
  database === 0 ? "" : `${MARK}${String(database).padStart(2, "0")}:`,
);
const PREFIX_LENGTH = PREFIXES[1]!.length;

/**
 * How many leading characters of a long key are kept when the key is shortened for storage. They take at most
 * 769 of the 1,024 bytes allowed per key, and include any key prefix that access control checks.
 */
const HEAD_LENGTH = 256;
const DIGEST_MARK = "\0#";
/** Length of a shortened key's suffix: a separator plus the key's SHA-256 (43 characters of base64url). */
const TAIL_LENGTH = DIGEST_MARK.length + 43;
/**
 * A shortened key has at least this many characters. The constant also serves as a quick test: a key with
 * fewer characters cannot exceed the 1,024-byte key limit, even at three bytes per character.
 */
export const SHORTENED_LENGTH_MIN = HEAD_LENGTH + TAIL_LENGTH;

/** The Redis database number and client-visible key that a stored key encodes. */
export interface DatabaseKey {
  readonly database: number;
  /** The key as the Redis client sent it, or only its beginning if `isShortened` is true. */
  readonly key: string;
  /** Whether the key was too long and is stored shortened. `longKeyIn` reads the full key from the entry. */
  readonly isShortened: boolean;
}

/** Turns a stored key back into its database and the key that clients use. */
export function parseStoredKey(stored: string): DatabaseKey {
  const isShortened = isShortenedKey(stored);
  const key = clientKeyOf(isShortened ? stored.slice(0, -TAIL_LENGTH) : stored);
  return { database: databaseOf(stored), key, isShortened };
}

/** Returns the prefix of all stored keys in this Redis database; "" for database 0. */
export function databasePrefix(database: number): string {
  return PREFIXES[database]!;
}

/** Returns the number of the Redis database that the key's prefix encodes; 0 if it has no such prefix. */
export function databaseOf(key: string): number {
  if (codeUnitAt(key, 0) !== 0) return 0;
  return Math.max(0, PREFIXES.indexOf(key.slice(0, PREFIX_LENGTH)));
}

/** Whether the text is exactly the key prefix of one of the Redis databases 1 to 15. */
export function isDatabasePrefix(prefix: string): boolean {
  return prefix.length === PREFIX_LENGTH && databaseOf(prefix) !== 0;
}

/** Removes the database prefix from a key, which gives the key as the Redis client sent it. */
export function clientKeyOf(qualified: string): string {
  return databaseOf(qualified) === 0 ? qualified : qualified.slice(PREFIX_LENGTH);
}

/** Returns the start of a long key, which is kept when the key is shortened. Never splits a character. */
export function headOfKey(qualified: string): string {
  const isInPair = (codeUnitAt(qualified, HEAD_LENGTH - 1) & 0xfc00) === 0xd800;
  return qualified.slice(0, isInPair ? HEAD_LENGTH + 1 : HEAD_LENGTH);
}

/** Returns a long key shortened for storage. `digest` is the SHA-256 of the full key, in base64url. */
export function shortenedKey(qualified: string, digest: string): string {
  return headOfKey(qualified) + DIGEST_MARK + digest;
}

export function isShortenedKey(key: string): boolean {
  const extra = key.length - SHORTENED_LENGTH_MIN;
  return (extra === 0 || extra === 1) && key.startsWith(DIGEST_MARK, key.length - TAIL_LENGTH);
}

/**
 * Whether the key is reserved for Redis clients: it is in database 1 to 15, or is a shortened long key.
 * Ringhold's own client neither accepts nor lists such keys.
 */
export function isReservedKey(key: string): boolean {
  return databaseOf(key) !== 0 || isShortenedKey(key);
}

/** Formats a stored key for display, such as `(db 1) user:7`. A shortened key ends in `...(HASH)`. */
export function describeKey(stored: string): string {
  const { database, key, isShortened } = parseStoredKey(stored);
  return `${database === 0 ? "" : `(db ${database}) `}${key}${isShortened ? `...(${stored.slice(-7)})` : ""}`;
}
