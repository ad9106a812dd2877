// Query cache for Drizzle. Drizzle's own protocol cannot keep a cache right: it invalidates while a write is
// still running, stores whatever a query returned, and hides transactions. So the cache finds the database's
// sessions and takes over their statements (`internal/drizzle-sessions.ts`, `drizzle-statements.ts`). In a
// bundle it needs `trackWrites` for that, and otherwise caches nothing.

import { CacheError } from "../base/errors.ts";
import type { Cache, Ttl } from "../index.ts";
import { ManualQueries } from "./internal/drizzle-manual-queries.ts";
import { CachedQueries } from "./internal/drizzle-queries.ts";
import { hookSessions } from "./internal/drizzle-sessions.ts";
import { type Database, maybeTrack, type Session } from "./internal/drizzle-statements.ts";
import { failureReporter } from "./internal/failure-reporter.ts";
import { refuseOptions } from "./internal/known-options.ts";

const QUERIES = new WeakMap<object, CachedQueries>();

export interface QueryCacheOptions {
  /**
   * Key prefix. Databases are kept apart by their address. Processes share the queries of one without an
   * address, such as SQLite, only if you give it a prefix of its own.
   * @default "drizzle:"
   */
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
 * A `cache` for a Drizzle database. A write invalidates its tables when it has been committed. Rows are
 * stored only if no write overlapped their query, and never in a transaction.
 *
 * @example
 * ```ts
 * const db = drizzle(client, { cache: queryCache(cache) });
 * await db.select().from(users).$withCache();
 * ```
 * @throws {CacheError} ERR_INVALID_OPTION
 */
export function queryCache(
  cache: Cache,
  { prefix, ttl = "1m", strategy = "explicit", ...others }: QueryCacheOptions = {},
): QueryCache {
  refuseOptions("queryCache", others);
  if (strategy !== "explicit" && strategy !== "all")
    throw new CacheError(
      "ERR_INVALID_OPTION",
      `strategy must be "explicit" or "all", received ${JSON.stringify(strategy)}`,
    );
  const queries = new CachedQueries(cache, { prefix, ttl });
  const reportUntracked = failureReporter("Drizzle caches no queries");
  const manual = new ManualQueries(queries);
  // Drizzle asks for the strategy before each statement, and reaches `get` only from an untracked session.
  let isUsedByDrizzle = false;
  const adapter: QueryCache = {
    strategy() {
      isUsedByDrizzle = true;
      return strategy;
    },
    get: async (key) =>
      isUsedByDrizzle
        ? reportUntracked("pass the database to trackWrites of ringhold/drizzle")
        : manual.get(key),
    put: (key, result, tables, isTag, expiry = {}) =>
      manual.put(key, { result, tags: isTag ? [...tables, key] : tables, expiry }),
    onMutate: ({ tags = [], tables = [] }) => queries.invalidate([tags, tables].flat().flatMap(namesOf)),
  };
  // Each driver assigns `onMutate` to this property while it creates a database.
  const onAssigned = (): void => hookSessions(onAssigned, maybeAdopt);
  Object.defineProperty(adapter, "invalidate", { get: () => adapter.onMutate, set: onAssigned });
  QUERIES.set(adapter, queries);
  return adapter;
}

function maybeAdopt(session: Session): boolean {
  const queries = QUERIES.get(session.cache);
  return queries !== undefined && maybeTrack(session, queries);
}

/**
 * Makes a database use its {@link queryCache}, and returns it. You need this only if Drizzle is bundled, as
 * by Next.js: the cache cannot find the database then.
 *
 * @example
 * ```ts
 * const db = trackWrites(drizzle(client, { cache: queryCache(cache) }));
 * ```
 * @throws {CacheError} ERR_INVALID_ARGUMENT when the database has no `queryCache`
 */
export function trackWrites<Db extends { readonly $cache: object }>(db: Db): Db {
  const queries = QUERIES.get(db.$cache);
  if (queries === undefined)
    throw new CacheError(
      "ERR_INVALID_ARGUMENT",
      "Cannot track a database without a query cache: pass { cache: queryCache(cache) } to drizzle(), with an asynchronous driver",
    );
  maybeTrack((db as unknown as Database).session, queries);
  return db;
}

/** Returns the names that Drizzle may have given to a table: only for PostgreSQL does it add the schema. */
function namesOf(table: string | object): readonly string[] {
  if (typeof table === "string") return [table];
  const name: string = Reflect.get(table, Symbol.for("drizzle:BaseName"));
  const schema: string | undefined = Reflect.get(table, Symbol.for("drizzle:Schema"));
  return schema === undefined ? [name] : [name, `${schema}.${name}`];
}
