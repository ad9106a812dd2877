// Query cache for Drizzle. A query's tables, and its own `tag` if any, become the tags of its entry. No
// failure of the cache fails a query: Drizzle would report a write as failed although the database has
// applied it.

import { CacheError } from "../base/errors.ts";
import type { Cache, Ttl } from "../index.ts";
import { decodeResult, encodeResult } from "./internal/drizzle-results.ts";
import { failureReporter } from "./internal/failure-reporter.ts";
import { nameOf, tagOf } from "./internal/long-key-hashing.ts";
import { boundedTtl } from "./internal/ttl.ts";

export interface QueryCacheOptions {
  /** Key prefix. Each database that shares a cluster needs its own. @default "drizzle:" */
  readonly prefix?: string | undefined;
  /** TTL of a query without an expiry in its `config`. @default "1m" */
  readonly ttl?: Ttl | undefined;
  /** Whether only the queries with `$withCache()` are cached, or all. @default "explicit" */
  readonly strategy?: "explicit" | "all" | undefined;
}

/** A query's expiry: a duration or a Unix time, in seconds (`ex`, `exat`) or milliseconds (`px`, `pxat`). */
export interface QueryExpiry {
  readonly ex?: number;
  readonly px?: number;
  readonly exat?: number;
  readonly pxat?: number;
}

/** The interface that Drizzle requires of its `cache`. */
export interface QueryCache {
  strategy(): "explicit" | "all";
  get(key: string): Promise<unknown[] | undefined>;
  put(key: string, result: unknown, tables: string[], isTag: boolean, config?: QueryExpiry): Promise<void>;
  onMutate(changed: { tags?: string | string[]; tables?: string | object }): Promise<void>;
}

/**
 * A `cache` for Drizzle.
 *
 * @example
 * ```ts
 * const db = drizzle(client, { cache: queryCache(cache) });
 * await db.select().from(users).$withCache();
 * ```
 * @throws {CacheError} ERR_INVALID_OPTION when `strategy` is unknown
 */
export function queryCache(
  cache: Cache,
  { prefix = "drizzle:", ttl = "1m", strategy = "explicit" }: QueryCacheOptions = {},
): QueryCache {
  if (strategy !== "explicit" && strategy !== "all")
    throw new CacheError(
      "ERR_INVALID_OPTION",
      `strategy must be "explicit" or "all", received ${JSON.stringify(strategy)}`,
    );
  const queries = cache.view(`${prefix}query:`, { ttl });
  const reportMiss = failureReporter("Drizzle continues without its cache");
  const reportStale = failureReporter(
    "Drizzle cannot invalidate queries, which may return old rows until their TTL",
  );
  return {
    strategy: () => strategy,
    async get(key) {
      try {
        const bytes = await queries.get<Uint8Array>(nameOf(queries, key));
        return bytes && (decodeResult(bytes) as unknown[]);
      } catch (error) {
        return reportMiss(error);
      }
    },
    async put(key, result, tables, isTag, config = {}) {
      const ttlMs = ttlOf(config);
      if (ttlMs !== undefined && ttlMs <= 0) return;
      const options = {
        tags: (isTag ? [...tables, key] : tables).map(tagOf),
        ttl: ttlMs && boundedTtl(ttlMs),
      };
      try {
        await queries.set(nameOf(queries, key), encodeResult(result), options);
      } catch (error) {
        reportMiss(error);
      }
    },
    async onMutate({ tags = [], tables = [] }) {
      await cache
        .invalidateTags([tags, tables].flat().flatMap(namesOf).map(tagOf))
        // A user who is limited to a prefix may not invalidate tags, but may clear that prefix.
        .catch((error: CacheError) =>
          error.code === "ERR_FORBIDDEN" ? queries.clear() : Promise.reject(error),
        )
        .catch(reportStale);
    },
  };
}

function ttlOf({ ex, px, exat, pxat }: QueryExpiry): number | undefined {
  const expiresAt = pxat ?? (exat && exat * 1000);
  const ttlMs = px ?? (ex && ex * 1000) ?? (expiresAt && expiresAt - Date.now());
  // Redis takes numbers as text too.
  return ttlMs && Number(ttlMs);
}

/** Returns the names that Drizzle may have given to a table: only for PostgreSQL does it add the schema. */
function namesOf(table: string | object): readonly string[] {
  if (typeof table === "string") return [table];
  const name: string = Reflect.get(table, Symbol.for("drizzle:BaseName"));
  const schema: string | undefined = Reflect.get(table, Symbol.for("drizzle:Schema"));
  return schema === undefined ? [name] : [name, `${schema}.${name}`];
}
