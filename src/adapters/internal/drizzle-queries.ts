// The cached results of Drizzle's queries. A query's tables, and its own `tag` if any, become the tags of its
// entry. `getOrSet` stores it, and so drops rows whose tags were invalidated while they were read. No failure
// of the cache fails a statement: a write would be reported as failed although the database has applied it.

import { createHash, randomUUID } from "node:crypto";
import { type Cache, type CacheError, loaded, type Ttl } from "../../index.ts";
import { addressOf } from "./drizzle-address.ts";
import type { QueryExpiry } from "./drizzle-expiry.ts";
import { decodeResult, encodeResult } from "./drizzle-results.ts";
import { failureReporter } from "./failure-reporter.ts";
import { tagOf } from "./long-key-hashing.ts";
import { boundedTtl } from "./ttl.ts";

const PREFIX_DEFAULT = "drizzle:";
/** A query of `findOrStore` that has no rows after this long counts as failed. */
const QUERY_MS_MAX = 30_000;

/** What a query returned, and how to store it. */
export interface Rows {
  readonly result: unknown;
  readonly tags: readonly string[];
  readonly expiry: QueryExpiry;
}

export interface Select {
  /** From {@link CachedQueries.nameOf}. */
  readonly database: string;
  readonly sql: string;
  readonly params: readonly unknown[];
  readonly tags: readonly string[];
  readonly expiry: QueryExpiry;
  run(): Promise<unknown>;
  /** Asked after `run`. */
  mayStore(): boolean;
}

export class CachedQueries {
  readonly #cache: Cache;
  readonly #entries: Cache<Uint8Array>;
  /** The names of the drivers' clients that have no address. */
  readonly #names = new WeakMap<object, string>();
  /** Whether the prefix can name the next such client. */
  #isPrefixUnused: boolean;
  /** The keys whose query is running for `getOrSet`. */
  readonly #running = new Set<string>();
  readonly #reportMiss = failureReporter("Drizzle continues without its cache");
  readonly #reportStale = failureReporter("Drizzle cannot invalidate queries");

  constructor(cache: Cache, { prefix = PREFIX_DEFAULT, ttl }: { prefix: string | undefined; ttl: Ttl }) {
    this.#cache = cache;
    this.#entries = cache.view(`${prefix}query:`, { ttl, staleFor: 0 });
    this.#isPrefixUnused = prefix !== PREFIX_DEFAULT;
  }

  /** Returns a name that no other database has. If in doubt, other processes do not have it either. */
  nameOf(client: object): string {
    const name = this.#names.get(client) ?? addressOf(client) ?? (this.#isPrefixUnused ? "" : randomUUID());
    this.#names.set(client, name);
    this.#isPrefixUnused = false;
    return name;
  }

  /** Returns the driver's result, from the cache if it is there. */
  async select(query: Select): Promise<unknown> {
    const ttlMs = ttlOf(query.expiry);
    if (ttlMs !== undefined && ttlMs <= 0) return query.run();
    let own: Promise<unknown> | undefined;
    try {
      const key = keyOf(query);
      const run = (): Promise<unknown> => (own = query.run());
      const bytes = (await this.#entries.get(key)) ?? (await this.#load(key, { ...query, run }, ttlMs));
      if (own === undefined && bytes !== undefined) return decodeResult(bytes);
    } catch (error) {
      this.#reportMiss(error);
    }
    return own ?? query.run();
  }

  /** Returns the result that {@link findOrStore} has stored under the name. Never rejects. */
  find(name: string): Promise<unknown> {
    return this.#entries
      .get(this.#keyOfName(name))
      .then((bytes) => bytes && decodeResult(bytes))
      .catch(this.#reportMiss);
  }

  /** Like {@link select}, for a query whose tags are known only once it has run. Never rejects. */
  async findOrStore(name: string, run: (signal: AbortSignal) => Promise<Rows | undefined>): Promise<unknown> {
    const key = this.#keyOfName(name);
    let isEnded = false;
    const load = async ({ signal }: { signal: AbortSignal }): Promise<Uint8Array | undefined> => {
      const rows = isEnded ? undefined : await run(signal);
      if (rows === undefined) return undefined;
      const ttlMs = ttlOf(rows.expiry);
      const ttl = ttlMs === undefined || ttlMs <= 0 ? ttlMs : boundedTtl(ttlMs);
      return loaded(encodeResult(rows.result), { tags: [...new Set(rows.tags)].map(tagOf), ttl });
    };
    try {
      const options = { loadTimeout: QUERY_MS_MAX, onError: this.#reportMiss };
      const bytes = await this.#entries.getOrSet(key, load, options);
      return bytes && decodeResult(bytes);
    } catch (error) {
      return this.#reportMiss(error);
    } finally {
      isEnded = true;
    }
  }

  async invalidate(tags: readonly string[]): Promise<void> {
    if (tags.length === 0) return;
    await this.#cache
      .invalidateTags(tags.map(tagOf))
      // A user who is limited to a prefix may not invalidate tags, but may clear that prefix.
      .catch((error: CacheError) =>
        error.code === "ERR_FORBIDDEN" ? this.#entries.clear() : Promise.reject(error),
      )
      .catch(this.#reportStale);
  }

  #keyOfName(name: string): string {
    return keyOf({ database: this.nameOf(this), sql: name, params: [], tags: [] });
  }

  async #load(key: string, query: Select, ttlMs: number | undefined): Promise<Uint8Array | undefined> {
    // While the cache fails, `getOrSet` would share a query that began before this caller's latest write.
    if (this.#running.has(key)) return undefined;
    let state = "waiting" as "waiting" | "running" | "ended";
    const load = async (): Promise<Uint8Array | undefined> => {
      // No refresh in the background: by then, the connection may serve another request.
      if (state === "ended") return undefined;
      state = "running";
      this.#running.add(key);
      const result = await query.run().catch(() => undefined);
      return result !== undefined && query.mayStore() ? encodeResult(result) : undefined;
    };
    const options = {
      tags: [...new Set(query.tags)].map(tagOf),
      ttl: ttlMs && boundedTtl(ttlMs),
      onError: this.#reportMiss,
    };
    try {
      return await this.#entries.getOrSet(key, load, options);
    } finally {
      if (state === "running") this.#running.delete(key);
      state = "ended";
    }
  }
}

function keyOf({
  database,
  sql,
  params,
  tags,
}: Pick<Select, "database" | "sql" | "params" | "tags">): string {
  const text = JSON.stringify([database, sql, params, tags], (_, value: unknown) =>
    typeof value === "bigint" ? { bigint: String(value) } : value,
  );
  return createHash("sha256").update(text).digest("hex");
}

function ttlOf({ ex, px, exat, pxat }: QueryExpiry): number | undefined {
  const expiresAt = pxat ?? (exat && exat * 1000);
  const ttlMs = px ?? (ex && ex * 1000) ?? (expiresAt && expiresAt - Date.now());
  // Redis takes numbers as text too.
  return ttlMs && Number(ttlMs);
}
