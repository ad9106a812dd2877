// Option types and argument validation. Arguments are checked before anything is sent, so a call with a bad
// argument changes nothing. Each error names the argument, the expected value and the received one.

import { argumentError, CacheError, describeObject } from "../../base/errors.ts";
import { isRecord } from "../../base/is-record.ts";
import { databaseOf, isReservedKey } from "../../base/keys/redis-key-encoding.ts";
import { nearestName } from "../../base/text/did-you-mean.ts";
import { parseDurationMs } from "../../base/text/units.ts";
import {
  type Condition,
  READ_MODES,
  type ReadMode,
  WRITE_MODES,
  type WriteMode,
} from "../../core/messages/values.ts";
import { wallMs } from "../../io/time/clock.ts";
import { hasUtf8LengthWithin } from "../../wire/field-codecs.ts";
import { KEY_BYTES_MAX } from "../../wire/limits.ts";
import { READ_FROM, type ReadFrom } from "../core/contract/state-machine-types.ts";
import { amended } from "../driver/call-errors.ts";
import { isWellFormed } from "../values/validate-value.ts";

/** Options that every call accepts. */
export interface CallOptions {
  /**
   * Milliseconds until the call fails with ERR_TIMEOUT or ERR_UNREACHABLE, 1 to 2^31 - 1. Single-key reads
   * are batched until the calling code returns or awaits, and their timeout starts then.
   *
   * @default the client's `timeout`
   */
  readonly timeout?: number | undefined;
  /** Aborting rejects the call with the signal's reason. A write that was sent may still be applied. */
  readonly signal?: AbortSignal | undefined;
}

export interface ReadOptions extends CallOptions {
  /**
   * The read consistency. Both modes see every acknowledged quorum write. `quorum` asks a majority of the
   * replicas, and is linearizable. `one` asks a single replica and is faster.
   * @default the client's, then the cluster's
   */
  readonly read?: ReadMode | undefined;
  /** Which replica serves a `read: "one"` call: `first`, `any` or `nearest`. @default the client's */
  readonly readFrom?: ReadFrom | undefined;
  /**
   * Whether the near cache may answer (option `near` of `connect` or `view`).
   * @default true
   */
  readonly near?: boolean | undefined;
}

/** The defaults of a view. */
export interface ViewOptions extends KeepOptions {
  /**
   * Whether the view's reads use the near cache. All views share one, with the client's `near` settings if it
   * has any.
   * @default as in the cache or view that it is made from
   */
  readonly near?: boolean | undefined;
}

export interface WriteOptions extends CallOptions {
  /** How many replicas must store the write before it returns. @default the client's, then the cluster's */
  readonly write?: WriteMode | undefined;
}

/** Options of `Cache.delete`. */
export interface DeleteOptions extends WriteOptions {
  /** Delete only if the entry still has this version (see `getEntry`). `undefined` is refused. */
  readonly ifVersion?: number | undefined;
}

/** Milliseconds, or a string such as `"30s"`, `"5m"`, `"2h"`. */
export type Ttl = number | string;

/** How a value is stored. Accepted per call, and as defaults by `connect` and `Cache.view`. */
export interface KeepOptions {
  /**
   * Exempts the entry from eviction: only a delete, an invalidation or its `ttl` removes it. Pinned entries
   * may use at most half of a node's memory; beyond that the write fails with ERR_FULL.
   * @default false
   */
  readonly pinned?: boolean | undefined;
  /**
   * For data that cannot be loaded again: a full node evicts other entries first. Unlike `pinned`, it has no
   * quota and never fails a write. If it is left out, a value of up to 256 bytes that is set with `ifAbsent`
   * outlasts cached values, but not those with `evictLast`.
   * @default false
   */
  readonly evictLast?: boolean | undefined;
  /**
   * Time to live: how long until the value expires. `Infinity` means no expiry, even if a default TTL is set.
   *
   * @default no expiry (the entry can still be evicted)
   */
  readonly ttl?: Ttl | undefined;
  /**
   * Stale-while-revalidate: how long `getOrSet` may still return a value that has expired. During this time,
   * callers get the old value at once while one caller reloads it, even if reloads fail. Other reads miss.
   * @default not at all
   */
  readonly staleFor?: Ttl | undefined;
  /** Tags for `invalidateTags`, added to the default tags: at most 1,024, each 1 to 255 bytes in UTF-8. */
  readonly tags?: readonly string[] | undefined;
}

export interface SetOptions extends WriteOptions, KeepOptions {
  /**
   * Keeps the expiry of an existing entry; `ttl` applies only if this call creates the entry. Costs an extra
   * read, so the user also needs read access.
   * @default false
   */
  readonly keepTtl?: boolean | undefined;
  /** Store only when the key is absent. */
  readonly ifAbsent?: boolean | undefined;
  /** Store only when the key is present. */
  readonly ifPresent?: boolean | undefined;
  /**
   * Compare-and-set: store only when the entry has this version (see `getEntry`). `undefined` is refused,
   * unless `ifAbsent` is true.
   */
  readonly ifVersion?: number | undefined;
}

export interface IncrementOptions extends WriteOptions {
  /** Exempts the counter from eviction. `false` does not unpin a pinned counter. @default false */
  readonly pinned?: boolean | undefined;
  /** As for `set` with `ifAbsent`, if this call creates the entry. @default false */
  readonly evictLast?: boolean | undefined;
  /** Time to live, if this call creates the entry. @default no expiry */
  readonly ttl?: Ttl | undefined;
}

/** Options of `Cache.setMany`. `ttl` applies to the entries that have no `ttl` of their own. */
export interface SetManyOptions extends WriteOptions, KeepOptions {}

/** Options of `Cache.lock`. */
export interface LockOptions extends CallOptions {
  /**
   * How long to wait for the lock to become free. `Infinity` waits until `signal` aborts. If the holder seems
   * to have crashed, the call waits one lease period to confirm that, even if this option is shorter.
   *
   * @default not at all
   */
  readonly wait?: Ttl | undefined;
  /**
   * How long the lock survives without a renewal; at least one second. It is renewed automatically three
   * times per lease. A short lease frees the lock soon after a crash; a long one survives longer outages.
   *
   * @default "10s"
   */
  readonly lease?: Ttl | undefined;
}

/** Options of `Cache.election`. */
export interface ElectionOptions {
  /** The leader's name as other clients see it. @default the host name and the process ID */
  readonly as?: string | undefined;
  /** The leader holds a distributed lock. This is that lock's lease; see {@link LockOptions.lease}. */
  readonly lease?: Ttl | undefined;
}

export interface KeysOptions extends CallOptions {
  /** Lists only keys with this prefix. @default "" */
  readonly prefix?: string | undefined;
}

/** The longest TTL, about 8,900 years. The limit keeps expiry times within the safe integers. */
const TTL_MS_MAX = 2 ** 48;
/** A duration within 400 days of the time since 1970, which is over 50 years, is a timestamp by mistake. */
const TIMESTAMP_WITHIN_MS = 400 * 86_400_000;
/** The longest delay that a Node.js timer accepts. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

const CALL_NAMES = ["timeout", "signal"] as const;
const READ_NAMES = [...CALL_NAMES, "read", "readFrom", "near"] as const;
const WRITE_NAMES = [...CALL_NAMES, "write"] as const;
export const KEEP_NAMES = ["ttl", "staleFor", "tags", "pinned", "evictLast"] as const;
export const OPTION_NAMES = {
  call: CALL_NAMES,
  read: READ_NAMES,
  write: WRITE_NAMES,
  set: [...WRITE_NAMES, ...KEEP_NAMES, "keepTtl", "ifAbsent", "ifPresent", "ifVersion"],
  delete: [...WRITE_NAMES, "ifVersion"],
  increment: [...WRITE_NAMES, "ttl", "pinned", "evictLast", "withExpiry"],
  rateLimit: [...CALL_NAMES, "limit", "per", "burst", "cost"],
  setMany: [...WRITE_NAMES, ...KEEP_NAMES],
  getOrSet: [...CALL_NAMES, ...KEEP_NAMES, "loadTimeout", "emptyFor", "near", "onError", "waitUntil"],
  view: [...KEEP_NAMES, "near"],
  keys: [...CALL_NAMES, "prefix"],
  subscribe: [...CALL_NAMES, "onGap"],
  transactionSet: KEEP_NAMES,
  transactionIncrement: ["ttl", "pinned", "evictLast"],
  lock: [...CALL_NAMES, "wait", "lease"],
  collection: ["ttl", "tags", "pinned", "evictLast"],
  election: ["as", "lease"],
} as const satisfies Record<string, readonly string[]>;

const NOT_RESERVED = "a key that is not reserved for the Redis server (numbered databases, long keys)";

/** @throws {CacheError} ERR_INVALID_ARGUMENT unless `key` is a string of 1 to 1,024 bytes in UTF-8 */
export function checkKey(key: unknown): asserts key is string {
  if (typeof key !== "string") throw invalidArgument("key", "a string", key);
  if (key.length === 0) throw invalidArgument("key", "at least one character", key);
  if (!hasUtf8LengthWithin(key, KEY_BYTES_MAX)) {
    throw invalidArgument("key", `at most ${KEY_BYTES_MAX} bytes in UTF-8`, Buffer.byteLength(key));
  }
  if (!isWellFormed(key)) throw invalidKey("valid Unicode, without half a surrogate pair");
  if (isReservedKey(key)) throw invalidKey(NOT_RESERVED);
}

/** Returns the keys as an array. @throws {CacheError} ERR_INVALID_ARGUMENT naming a bad key's index */
export function checkKeys(keys: unknown): readonly string[] {
  if (typeof keys === "string") throw invalidKey("an array of keys, not one string", "keys");
  if (!isIterable(keys)) throw invalidArgument("keys", "an array of keys", keys);
  return mapItems("keys", [...keys], (key) => {
    checkKey(key);
    return key;
  });
}

/** Checks a call's option names, timeout, signal and modes. Treats `undefined` as an empty object. */
export function checkOptions<T extends CallOptions>(options: unknown, names: readonly string[]): T {
  if (options === undefined) return NO_OPTIONS as T;
  if (!isRecord(options) && !inheritsOption(options, names))
    throw invalidArgument("options", `an object with any of ${names.join(", ")}`, options);
  for (const name of Object.keys(options)) if (!names.includes(name)) throw unknownOption(name, names);
  const { timeout, signal, read, readFrom, write } = options as ReadOptions & WriteOptions;
  if (timeout !== undefined && !(typeof timeout === "number" && timeout >= 1 && timeout <= TIMER_MS_MAX)) {
    throw invalidArgument("timeout", `milliseconds from 1 to ${TIMER_MS_MAX}`, timeout);
  }
  if (signal !== undefined && !isSignal(signal)) throw invalidArgument("signal", "an AbortSignal", signal);
  checkOneOf("read", read, READ_MODES);
  checkOneOf("readFrom", readFrom, READ_FROM);
  checkOneOf("write", write, WRITE_MODES);
  return options as T;
}

/** Whether the value has one of the options as a getter of its class, as an AbortController has `signal`. */
function inheritsOption(value: unknown, names: readonly string[]): value is object {
  return typeof value === "object" && value !== null && names.some((name) => name in value);
}

function checkOneOf(name: string, value: string | undefined, allowed: readonly string[]): void {
  if (value !== undefined && !allowed.includes(value))
    throw invalidArgument(name, `one of ${allowed.join(", ")}`, value);
}

const NO_OPTIONS: CallOptions = Object.freeze({});

/** Returns a TTL in milliseconds. `Infinity` becomes 0, which the protocol uses for "never expires". */
export function checkLifetime(ttl: unknown): number {
  return ttl === Number.POSITIVE_INFINITY ? 0 : checkDuration("ttl", ttl);
}

/** Returns a duration in milliseconds, rounded up. Throws ERR_INVALID_ARGUMENT unless it is above 0. */
export function checkDuration(name: string, ttl: unknown): number {
  if (typeof ttl === "number" && ttl > TIMER_MS_MAX && Math.abs(ttl - wallMs()) < TIMESTAMP_WITHIN_MS)
    throw invalidArgument(name, "a duration, not a point in time (subtract Date.now())", ttl);
  const ms = typeof ttl === "string" ? parseDurationMs(ttl) : ttl;
  if (typeof ms === "number" && ms > 0 && ms <= TTL_MS_MAX) return Math.ceil(ms);
  const isTooLong = typeof ms === "number" && ms > TTL_MS_MAX;
  const expected = isTooLong
    ? `at most ${TTL_MS_MAX} milliseconds`
    : 'milliseconds above 0, or a string such as "30s", "5m" or "2h"';
  const hint = name === "ttl" ? " (omit it for an entry that does not expire)" : "";
  throw invalidArgument(name, `${expected}${hint}`, ttl);
}

/** Like {@link checkOptions}, but also accepts a bare duration such as `"5m"` as short for `{ ttl }`. */
export function checkTtlOptions<T extends CallOptions & { readonly ttl?: Ttl | undefined }>(
  options: unknown,
  names: readonly string[],
): T {
  const isTtl = typeof options === "number" || typeof options === "string";
  return checkOptions<T>(isTtl ? { ttl: options } : options, names);
}

/** @throws {CacheError} ERR_INVALID_ARGUMENT when conditions have the wrong type or exclude each other */
export function checkCondition(options: SetOptions): { condition: Condition; ifVersion: number } {
  const { keepTtl, ifAbsent, ifPresent, ifVersion } = options;
  for (const [name, value] of Object.entries({ keepTtl, ifAbsent, ifPresent })) {
    if (value !== undefined && typeof value !== "boolean")
      throw invalidArgument(name, "true or false", value);
  }
  // `entry?.version` of an absent key must not make the write unconditional.
  if (ifVersion === undefined && "ifVersion" in options && ifAbsent !== true) {
    const ifMissing = "if the key was absent, set it with ifAbsent: true, or skip the delete";
    throw invalidArgument("ifVersion", `the version of an entry (${ifMissing})`, ifVersion);
  }
  if (ifVersion !== undefined && !(Number.isSafeInteger(ifVersion) && ifVersion > 0)) {
    throw invalidArgument("ifVersion", "the version of an entry, as getEntry returns it", ifVersion);
  }
  const conditions: Condition[] = [];
  if (ifAbsent === true) conditions.push("absent");
  if (ifPresent === true) conditions.push("present");
  if (ifVersion !== undefined) conditions.push("version");
  if (conditions.length > 1) {
    const received = conditions.join(" and ");
    throw invalidArgument("options", "at most one of ifAbsent, ifPresent and ifVersion", received);
  }
  return { condition: conditions[0] ?? "none", ifVersion: ifVersion ?? 0 };
}

/** @throws {CacheError} ERR_INVALID_ARGUMENT unless the amount is a finite number */
export function checkIncrement(by: unknown): number {
  if (typeof by !== "number" || !Number.isFinite(by)) throw invalidArgument("by", "a finite number", by);
  return by + 0;
}

/** @throws {CacheError} ERR_INVALID_ARGUMENT unless `prefix` is a string that a key could begin with */
export function checkPrefix(prefix: unknown): string {
  if (prefix === undefined) return "";
  const isGood =
    typeof prefix === "string" && hasUtf8LengthWithin(prefix, KEY_BYTES_MAX) && isWellFormed(prefix);
  if (!isGood) throw invalidArgument("prefix", `a string of at most ${KEY_BYTES_MAX} bytes in UTF-8`, prefix);
  if (databaseOf(prefix) !== 0) throw invalidArgument("prefix", NOT_RESERVED, prefix);
  return prefix;
}

/** One entry of `setMany`. */
export interface ManyEntry<V = unknown> {
  readonly key: string;
  readonly value: V;
  readonly ttl?: Ttl | undefined;
}

/** Normalises the argument of `setMany` (see `ManyEntries`) to a list. Checks the keys, not the values. */
export function checkEntries(entries: unknown): readonly ManyEntry[] {
  if (!isIterable(entries) && !isRecord(entries))
    throw invalidArgument("entries", "pairs of key and value, a Map, or an object", entries);
  return mapItems("entries", isIterable(entries) ? [...entries] : Object.entries(entries), checkEntry);
}

function checkEntry(entry: unknown): ManyEntry {
  if (Array.isArray(entry)) {
    const [key, value] = entry as readonly unknown[];
    if (entry.length !== 2) throw invalidArgument("entry", "a pair of key and value", entry);
    checkKey(key);
    return { key, value };
  }
  if (typeof entry !== "object" || entry === null) {
    throw invalidArgument("entry", "a pair of key and value", entry);
  }
  for (const name of Object.keys(entry)) {
    if (!ENTRY_NAMES.includes(name)) throw unknownOption(name, ENTRY_NAMES);
  }
  const { key, value, ttl } = entry as ManyEntry;
  checkKey(key);
  return { key, value, ttl };
}

const ENTRY_NAMES = ["key", "value", "ttl"];

/** Like `items.map`, but if the callback throws a `CacheError`, adds `name[index]` to its message. */
export function mapItems<T, R>(name: string, items: readonly T[], map: (item: T, index: number) => R): R[] {
  return items.map((item, index) => {
    try {
      return map(item, index);
    } catch (error) {
      if (!(error instanceof CacheError)) throw error;
      throw amended(error, { message: `${error.message} (${name}[${index}])`, details: { index } });
    }
  });
}

export function invalidArgument(argument: string, expected: string, received: unknown): CacheError {
  return argumentError(argument, `Argument ${argument} must be ${expected}, received ${show(received)}`);
}

/** As {@link invalidArgument}, without what was received: a key may be a secret, such as a session ID. */
export function invalidKey(expected: string, argument = "key"): CacheError {
  return argumentError(argument, `Argument ${argument} must be ${expected}`);
}

function unknownOption(name: string, names: readonly string[]): CacheError {
  return argumentError(name.slice(0, 100), unknownOptionText(name, names));
}

/** The error message for an unknown option: suggests the nearest known name, or lists all of them. */
export function unknownOptionText(name: string, names: readonly string[]): string {
  const nearest = nearestName(name, names);
  const hint = nearest === undefined ? `known are ${names.join(", ")}` : `did you mean ${nearest}?`;
  return `Unknown option ${name.slice(0, 100)}: ${hint}`;
}

/** Describes a value briefly: arguments may be large or sensitive. */
function show(value: unknown): string {
  if (typeof value === "string")
    return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}...` : value);
  if (typeof value === "function") return "a function";
  if (typeof value === "object" && value !== null) return describeObject(value);
  return typeof value === "bigint" ? `${value}n` : String(value);
}

function isIterable(value: unknown): value is Iterable<unknown> {
  return typeof value === "object" && value !== null && Symbol.iterator in value;
}

/** Checks by duck typing, to accept other AbortSignal implementations such as a test environment's. */
function isSignal(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const { aborted, throwIfAborted, addEventListener, removeEventListener } = value as Partial<AbortSignal>;
  const calls = [throwIfAborted, addEventListener, removeEventListener];
  return typeof aborted === "boolean" && calls.every((call) => typeof call === "function");
}
