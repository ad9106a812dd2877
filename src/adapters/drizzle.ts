// Query cache for Drizzle. Drizzle's own protocol cannot keep a cache right: it invalidates while a write is
// still running, stores whatever a query returned, and hides transactions and connections. So `trackWrites`
// takes over a database's statements (`internal/drizzle-statements.ts`), and nothing is cached without it.

import { CacheError } from "../base/errors.ts";
import type { Cache, Ttl } from "../index.ts";
import { ManualQueries } from "./internal/drizzle-manual-queries.ts";
import { CachedQueries } from "./internal/drizzle-queries.ts";
import { type Database, track } from "./internal/drizzle-statements.ts";
import { refuseOptions } from "./internal/known-options.ts";

const QUERIES = new WeakMap<object, CachedQueries>();

export interface QueryCacheOptions {
  /** Key prefix. A write invalidates all queries with the same prefix. @default "drizzle:" */
  readonly prefix?: string | undefined;
  /** TTL of a query without an expiry in its `config`. @default "1m" */
  readonly ttl?: Ttl | undefined;
  /** Caches only queries with `$withCache()`, or all. @default "explicit" */
  readonly strategy?: "explicit" | "all" | undefined;
}

/** A query's expiry: a duration or a Unix time, in seconds (`ex`, `exat`) or milliseconds (`px`, `pxat`). */
export interface QueryExpiry {
  readonly ex?: number;
  readonly px?: number;
  readonly exat?: number;
  readonly pxat?: number;
}

/**
 * The interface that Drizzle requires of its `cache`. If you call it yourself, follow each miss of `get`
 * with a `put`, and each commit with `onMutate`.
 */
export interface QueryCache {
  strategy(): "explicit" | "all";
  get(key: string): Promise<unknown[] | undefined>;
  put(key: string, result: unknown, tables: string[], isTag: boolean, config?: QueryExpiry): Promise<void>;
  onMutate(changed: { tags?: string | string[]; tables?: string | object }): Promise<void>;
}

/**
 * A `cache` for a Drizzle database. Any write invalidates all queries when it has been committed. Nothing is
 * cached in a transaction, or without {@link trackWrites}.
 *
 * @example
 * ```ts
 * const db = trackWrites(drizzle(client, { cache: queryCache(cache) }));
 * await db.select().from(users).$withCache();
 * ```
 * @throws {CacheError} ERR_INVALID_OPTION
 */
export function queryCache(
  cache: Cache,
  { prefix = "drizzle:", ttl = "1m", strategy = "explicit", ...others }: QueryCacheOptions = {},
): QueryCache {
  refuseOptions("queryCache", others);
  if (strategy !== "explicit" && strategy !== "all")
    throw new CacheError(
      "ERR_INVALID_OPTION",
      `strategy must be "explicit" or "all", received ${JSON.stringify(strategy)}`,
    );
  const queries = new CachedQueries(cache, { prefix, ttl });
  const manual = new ManualQueries(queries);
  // Drizzle asks for the strategy before each statement, and reaches `get` only from an untracked session.
  let isUsedByDrizzle = false;
  const adapter: QueryCache = {
    strategy() {
      isUsedByDrizzle = true;
      return strategy;
    },
    get: async (key) => (isUsedByDrizzle ? queries.explain("untracked") : manual.get(key)),
    put: (key, result, tables, isTag, config = {}) =>
      manual.put(key, { result, tag: isTag ? key : undefined, autoInvalidate: tables.length > 0, config }),
    onMutate: ({ tags = [], tables = [] }) =>
      queries.invalidate({ isAll: [tables].flat().length > 0, tags: [tags].flat() }),
  };
  QUERIES.set(adapter, queries);
  return adapter;
}

/**
 * Makes a database use its {@link queryCache}, and returns it.
 *
 * @throws {CacheError} ERR_INVALID_ARGUMENT when the database has no `queryCache`
 */
export function trackWrites<Db extends { readonly $cache: object }>(db: Db): Db {
  const queries = QUERIES.get(db.$cache);
  if (queries === undefined)
    throw new CacheError(
      "ERR_INVALID_ARGUMENT",
      "Cannot track a database without a query cache: pass { cache: queryCache(cache) } to drizzle(), with an asynchronous driver",
    );
  track(db as unknown as Database, queries);
  return db;
}
