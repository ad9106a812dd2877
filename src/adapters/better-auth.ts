// Secondary storage for Better Auth: sessions, verification tokens and rate limit counters. Anonymous
// visitors can create any number of tokens and counters, so those are not pinned, and cannot use up the
// sessions' quota. Only a new session fails when that quota is used up: ending sessions must always work.

import { LRUCache } from "lru-cache";
import type { Cache } from "../index.ts";
import { throwWithoutKey } from "./internal/error-keys.ts";
import { failureReporter } from "./internal/failure-reporter.ts";
import { Counters } from "./internal/fixed-window-counters.ts";
import { isFull, LibraryStore } from "./internal/key-value-store.ts";

/** The rate limiter's keys are `ADDRESS|PATH`. */
const RATE_LIMIT_SEPARATOR = "|";
/** Begins the key that Better Auth writes before it deletes a user's sessions. */
const REVOCATION = "revoked-sessions-before-";
/** Begins the value of a session. Plugins store other values, such as API keys, which must stay pinned. */
const SESSION = '{"session":';
/** The first version that counts requests with `increment`. */
const VERSION_MIN = "1.6.17";
/** Total length of the keys that a process counts while the cache fails. The least recent are forgotten. */
const LOCAL_CHARACTERS_MAX = 1_000_000;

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
 * const auth = betterAuth({ database, secondaryStorage: secondaryStorage(cache) });
 * ```
 */
export function secondaryStorage(
  cache: Cache,
  { prefix = "auth:" }: SecondaryStorageOptions = {},
): SecondaryStorage {
  const evictable = cache.view(prefix, { pinned: false, near: false });
  const store = new LibraryStore(evictable);
  const sessions = new LibraryStore(cache, prefix, { pinned: true });
  const counters = new Counters(evictable);
  const local = new LRUCache<string, number>({ maxSize: LOCAL_CHARACTERS_MAX, noUpdateTTL: true });
  const reportOutdated = failureReporter(`Upgrade Better Auth to ${VERSION_MIN} or later`);
  return withoutKeysInErrors({
    get: async (key) => (await store.get(key)) ?? null,
    getAndDelete: async (key) => (await store.take(key)) ?? null,
    async set(key, value, ttl) {
      const entry = { key, value, ttl: ttl ? ttl * 1000 : Number.POSITIVE_INFINITY };
      if (key.startsWith("verification:")) await store.set(entry);
      else if (key.startsWith(REVOCATION))
        await sessions
          .set(entry)
          .catch((error) => (isFull(error) ? store.set(entry) : Promise.reject(error)));
      else if (value.startsWith(SESSION)) await sessions.saveSession(entry);
      else if (key.includes(RATE_LIMIT_SEPARATOR) && value.includes('"lastRequest":')) {
        reportOutdated("its rate limiter can end the process while the cache is down");
        await store.set(entry);
      } else await sessions.set(entry);
    },
    async increment(key, ttl) {
      const windowMs = Math.max(1, ttl * 1000);
      try {
        return (await counters.add(key, { by: 1, windowMs })).count;
      } catch (error) {
        // Other counters detect replayed tokens, which one process cannot do.
        if (!key.includes(RATE_LIMIT_SEPARATOR)) throw error;
        // Better Auth does not catch an error of its rate limiter, which ends the process under node:http.
        const count = (local.get(key) ?? 0) + 1;
        local.set(key, count, { ttl: windowMs, size: key.length });
        return count;
      }
    },
    async delete(key) {
      await store.delete(key);
    },
  });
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
