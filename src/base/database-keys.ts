// The stored keys of the Redis server's numbered databases and long keys. Both are ordinary entries under
// reserved keys, so replication, repair, eviction and snapshots need not know of them.
//
//   database 0          the key itself, as in the SDK
//   database 1 to 15    "\0db:01:" and the key
//   over 1,024 bytes    the first 256 characters of the above, "\0#" and its SHA-256. The entry's metadata
//   has
//                       the whole key (`io/long-keys.ts`)
//
// A *qualified key* has its database's prefix and is not shortened yet. The prefix has no braces, so it
// preserves hash tags. Snapshots contain stored keys, so these forms are frozen.

/** The number of databases, as in a default Redis. */
export const DATABASE_COUNT = 16;

const MARK = "\0db:";
const PREFIXES: readonly string[] = Array.from({ length: DATABASE_COUNT }, (_, database) =>
  database === 0 ? "" : `${MARK}${String(database).padStart(2, "0")}:`,
);
const PREFIX_LENGTH = PREFIXES[1]!.length;

/** Characters that a shortened key keeps. They take at most 769 bytes, and cover any ACL prefix. */
const HEAD_LENGTH = 256;
const DIGEST_MARK = "\0#";
/** The mark, and a SHA-256 in base64url. */
const TAIL_LENGTH = DIGEST_MARK.length + 43;
/** No shortened key is shorter than this, and no key of fewer characters exceeds 1,024 bytes. */
export const SHORTENED_LENGTH_MIN = HEAD_LENGTH + TAIL_LENGTH;

/** A stored key, as a Redis client knows it. */
export interface DatabaseKey {
  readonly database: number;
  /** The client's key; only its beginning if `isShortened`. */
  readonly key: string;
  /** Whether the key is too long to be stored as it is. `longKeyIn` (`io/long-keys.ts`) has all of it. */
  readonly isShortened: boolean;
}

/** Turns a stored key back into its database and the key that clients use. */
export function parseStoredKey(stored: string): DatabaseKey {
  const isShortened = isShortenedKey(stored);
  const key = clientKeyOf(isShortened ? stored.slice(0, -TAIL_LENGTH) : stored);
  return { database: databaseOf(stored), key, isShortened };
}

/** The text with which the database's stored keys begin; "" for database 0. */
export function databasePrefix(database: number): string {
  return PREFIXES[database]!;
}

/** The database of a stored key, a qualified key or a prefix of either. */
export function databaseOf(key: string): number {
  if (key.charCodeAt(0) !== 0) return 0;
  return Math.max(0, PREFIXES.indexOf(key.slice(0, PREFIX_LENGTH)));
}

/** Whether the prefix stands for a whole database other than 0. */
export function isDatabasePrefix(prefix: string): boolean {
  return prefix.length === PREFIX_LENGTH && databaseOf(prefix) !== 0;
}

/** A qualified key without its database's prefix. */
export function clientKeyOf(qualified: string): string {
  return databaseOf(qualified) === 0 ? qualified : qualified.slice(PREFIX_LENGTH);
}

/** The beginning of a qualified key that its shortened form keeps. Never splits a surrogate pair. */
export function headOfKey(qualified: string): string {
  const isInPair = (qualified.charCodeAt(HEAD_LENGTH - 1) & 0xfc00) === 0xd800;
  return qualified.slice(0, isInPair ? HEAD_LENGTH + 1 : HEAD_LENGTH);
}

/** The stored form of a long key. @param digest The SHA-256 of `qualified`, in base64url */
export function shortenedKey(qualified: string, digest: string): string {
  return headOfKey(qualified) + DIGEST_MARK + digest;
}

export function isShortenedKey(key: string): boolean {
  const extra = key.length - SHORTENED_LENGTH_MIN;
  return (extra === 0 || extra === 1) && key.startsWith(DIGEST_MARK, key.length - TAIL_LENGTH);
}

/** Whether only the Redis server uses this stored key. The SDK neither accepts nor lists it. */
export function isReservedKey(key: string): boolean {
  return databaseOf(key) !== 0 || isShortenedKey(key);
}

/** A stored key as the dashboard and the metrics show it: `(db 1) user:7`, or `SELECT ...(3q2x7wE)`. */
export function describeKey(stored: string): string {
  const { database, key, isShortened } = parseStoredKey(stored);
  return `${database === 0 ? "" : `(db ${database}) `}${key}${isShortened ? `...(${stored.slice(-7)})` : ""}`;
}
