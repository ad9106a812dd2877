// Secondary storage for Better Auth: sessions, verification tokens and rate limit counters. Anonymous
// visitors can create any number of tokens and counters, so those are only evicted last, and cannot use
// up the sessions' pinned quota. Only a new session fails at that quota: ending sessions must always work.

import { LRUCache } from "lru-cache";
import type { Cache } from "../index.ts";
import { throwWithoutKey } from "./internal/error-keys.ts";
import { failureReporter } from "./internal/failure-reporter.ts";
import { Counters } from "./internal/fixed-window-counters.ts";
import { isFull, LibraryStore } from "./internal/key-value-store.ts";
import { refuseOptions } from "./internal/known-options.ts";

/** The rate limiter's keys are `ADDRESS|PATH`. */
const RATE_LIMIT_SEPARATOR = "|";
/** Begins the key that Better Auth writes before it deletes a user's sessions. */
const REVOCATION = "revoked-sessions-before-";
/** The first version that counts requests with `increment`. */
const VERSION_MIN = "1.6.17";
/** Better Auth reads a session directly before it changes it, so only the latest calls matter. */
const KNOWN_KEYS_MAX = 16_384;

export interface SecondaryStorageOptions {
  /** Key prefix. Each application that shares a cluster needs its own. @default "auth:" */
  readonly prefix?: string | undefined;
}

/** The interface that Better Auth requires of its `secondaryStorage`. TTLs are in seconds. */
export interface SecondaryStorage {
  get(key: string): Promise<unknown>;
  getAndDelete(key: string): Promise<unknown>;
  set(key: string, value: string, ttl?: number): Promise<void>;
  increment(key: string, ttl: number): Promise<number>;
  delete(key: string): Promise<void>;
}

/**
 * A `secondaryStorage` for Better Auth 1.6.17 or later. Sessions are pinned, and bypass the near cache.
 *
 * @example
 * ```ts
 * const auth = betterAuth({ database, secondaryStorage: secondaryStorage(cache, { prefix: "auth:" }) });
 * ```
 */
export function secondaryStorage(
  cache: Cache,
  { prefix = "auth:", ...others }: SecondaryStorageOptions = {},
): SecondaryStorage {
  refuseOptions("secondaryStorage", others);
  const evictable = cache.view(prefix, { pinned: false, near: false, evictLast: true });
  const store = new LibraryStore(evictable);
  const sessions = new LibraryStore(cache, prefix, { pinned: true, evictLast: true });
  const counters = new Counters(evictable);
  /** The keys that this process has seen to exist. */
  const known = new LRUCache<string, true>({ max: KNOWN_KEYS_MAX });
  const reportOutdated = failureReporter(`Upgrade Better Auth to ${VERSION_MIN} or later`);
  return withoutKeysInErrors({
    async get(key) {
      const value = await store.get(key);
      if (value !== undefined) known.set(key, true);
      return value ?? null;
    },
    getAndDelete: async (key) => (await store.take(key)) ?? null,
    async set(key, value, ttl) {
      const entry = { key, value, ttl: ttl ? ttl * 1000 : Number.POSITIVE_INFINITY };
      const fields = fieldsOf(value);
      if (key.startsWith("verification:")) await store.set(entry);
      else if (key.startsWith(REVOCATION))
        await sessions
          .set(entry)
          .catch((error) => (isFull(error) ? store.set(entry) : Promise.reject(error)));
      else if ("session" in fields && "user" in fields) {
        // A request that was in flight during a sign-out must not bring the session back.
        await sessions.saveSession(entry, known.has(key) ? { ifPresent: true } : {});
        known.set(key, true);
      } else if (key.includes(RATE_LIMIT_SEPARATOR) && "lastRequest" in fields) {
        reportOutdated("its rate limiter can end the process while the cache is down");
        await store.set(entry);
      } else await sessions.set(entry);
    },
    async increment(key, ttl) {
      const windowMs = Math.max(1, ttl * 1000);
      try {
        return (await counters.add(key, { by: 1, windowMs })).count;
      } catch (error) {
        if (!key.includes(RATE_LIMIT_SEPARATOR)) throw error;
        // Refuse the request. Better Auth would not catch an error, which ends the process under node:http.
        return Number.MAX_SAFE_INTEGER;
      }
    },
    async delete(key) {
      await store.delete(key);
    },
  });
}

/** Better Auth stores its records as JSON. Plugins may store any text. */
function fieldsOf(value: string): object {
  try {
    return Object(JSON.parse(value));
  } catch {
    return {};
  }
}

/** The keys are session and verification tokens. */
function withoutKeysInErrors(storage: SecondaryStorage): SecondaryStorage {
  return {
    get: (key) => storage.get(key).catch(throwWithoutKey),
    getAndDelete: (key) => storage.getAndDelete(key).catch(throwWithoutKey),
    set: (key, value, ttl) => storage.set(key, value, ttl).catch(throwWithoutKey),
    increment: (key, ttl) => storage.increment(key, ttl).catch(throwWithoutKey),
    delete: (key) => storage.delete(key).catch(throwWithoutKey),
  };
}
