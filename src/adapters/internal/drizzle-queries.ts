// The cached results of Drizzle's queries. All queries under a prefix have one tag, which every write
// invalidates: only the database knows what its views, triggers and cascades change, and two addresses can
// lead to one database. `getOrSet` drops rows whose tags were invalidated while they were read. No failure of
// the cache fails a statement: a write would be reported as failed although the database has applied it.

import { createHash } from "node:crypto";
import { type Cache, type CacheError, loaded, type Ttl } from "../../index.ts";
import { decodeResult, encodeResult } from "./drizzle-results.ts";
import { failureReporter } from "./failure-reporter.ts";
import { tagOf } from "./long-key-hashing.ts";
import { boundedTtl } from "./ttl.ts";

/** A query of `findOrStore` that has no rows after this long counts as failed. */
const QUERY_MS_MAX = 30_000;
const REASONS = {
  untracked: "any query of a database that was not passed to trackWrites of ringhold/drizzle",
  version: "any query of this version or driver: use getOrSet",
  replica: "any query of a replica, which may lag behind a write: use getOrSet",
  session: "any query after SET, USE or a temporary table: put settings in the options of the connection",
  query:
    "a query that may depend on row security or a session's variable: use getOrSet, with the tenant in its key",
} as const;
const EXPLAINED = new WeakMap<Cache, Set<string>>();

/** `drizzle.ts` documents the fields. */
export type QueryExpiry = Readonly<Partial<Record<"ex" | "px" | "exat" | "pxat", number>>>;

/** The argument of Drizzle's `$withCache`. */
export interface QueryOptions {
  readonly tag?: string | undefined;
  readonly autoInvalidate?: boolean;
  readonly config?: QueryExpiry;
}

export interface Rows extends QueryOptions {
  readonly result: unknown;
}

export interface Select {
  readonly identity: readonly unknown[];
  run(): Promise<unknown>;
  /** Returns what to store of the result of `run`, if anything. */
  storable(result: unknown): Promise<unknown>;
}

export class CachedQueries {
  readonly reportMiss = failureReporter("Drizzle continues without its cache");
  readonly #reportStale = failureReporter("Drizzle cannot invalidate queries");
  readonly #cache: Cache;
  readonly #entries: Cache<Uint8Array>;
  readonly #tagOfAll: string;
  /** The keys whose query is running for `getOrSet`. */
  readonly #running = new Set<string>();

  constructor(cache: Cache, { prefix, ttl }: { prefix: string; ttl: Ttl }) {
    this.#cache = cache;
    this.#entries = cache.view(`${prefix}query:`, { ttl, staleFor: 0 });
    this.#tagOfAll = tagOf(`${prefix}query:`);
  }

  /** Warns once for each cache and reason. */
  explain(reason: keyof typeof REASONS): undefined {
    const explained = EXPLAINED.get(this.#cache) ?? new Set();
    if (!explained.has(reason))
      process.emitWarning(`Drizzle does not cache ${REASONS[reason]}`, "RingholdWarning");
    EXPLAINED.set(this.#cache, explained.add(reason));
  }

  /** Returns the driver's result, from the cache if it is there. */
  async select(query: Select, options: QueryOptions): Promise<unknown> {
    let own: Promise<unknown> | undefined;
    try {
      const { tags, ttl } = this.#storing(options);
      if (ttl !== undefined && ttl <= 0) return query.run();
      const key = keyOf([query.identity, tags]);
      const run = (): Promise<unknown> => (own = query.run());
      const bytes = (await this.#entries.get(key)) ?? (await this.#load(key, { ...query, run }, options));
      if (own === undefined && bytes !== undefined) return decodeResult(bytes);
    } catch (error) {
      this.reportMiss(error);
    }
    return own ?? query.run();
  }

  /** Returns the result that {@link findOrStore} has stored under the name. Never rejects. */
  find(name: string): Promise<unknown> {
    return this.#entries
      .get(keyOf(name))
      .then((bytes) => bytes && decodeResult(bytes))
      .catch(this.reportMiss);
  }

  /** Like {@link select}, for a query whose tags are known only once it has run. Never rejects. */
  async findOrStore(name: string, run: (signal: AbortSignal) => Promise<Rows | undefined>): Promise<unknown> {
    let isEnded = false;
    const load = async ({ signal }: { signal: AbortSignal }): Promise<Uint8Array | undefined> => {
      const rows = isEnded ? undefined : await run(signal);
      return rows && loaded(encodeResult(rows.result), this.#storing(rows));
    };
    try {
      const options = { loadTimeout: QUERY_MS_MAX, onError: this.reportMiss };
      const bytes = await this.#entries.getOrSet(keyOf(name), load, options);
      return bytes && decodeResult(bytes);
    } catch (error) {
      return this.reportMiss(error);
    } finally {
      isEnded = true;
    }
  }

  async invalidate({ isAll, tags }: { isAll: boolean; tags: readonly string[] }): Promise<void> {
    if (!isAll && tags.length === 0) return;
    await this.#cache
      .invalidateTags([...tags.map(tagOf), ...(isAll ? [this.#tagOfAll] : [])])
      // A user who is limited to a prefix may not invalidate tags, but may clear that prefix.
      .catch((error: CacheError) =>
        error.code === "ERR_FORBIDDEN" ? this.#entries.clear() : Promise.reject(error),
      )
      .catch(this.#reportStale);
  }

  #storing({ tag, autoInvalidate, config = {} }: QueryOptions): { tags: string[]; ttl: number | undefined } {
    const { ex, px, exat, pxat } = config;
    const expiresAt = pxat ?? (exat && exat * 1000);
    const ttlMs = px ?? (ex && ex * 1000) ?? (expiresAt && expiresAt - Date.now());
    const tags = [...(autoInvalidate ? [this.#tagOfAll] : []), ...(tag === undefined ? [] : [tagOf(tag)])];
    // Redis takes numbers as text too.
    return { tags, ttl: ttlMs && boundedTtl(Number(ttlMs)) };
  }

  async #load(key: string, query: Select, options: QueryOptions): Promise<Uint8Array | undefined> {
    // While the cache fails, `getOrSet` would share a query that began before this caller's latest write.
    if (this.#running.has(key)) return undefined;
    let state = "waiting" as "waiting" | "running" | "ended";
    const load = async (): Promise<Uint8Array | undefined> => {
      // No refresh in the background: by then, the connection may serve another request.
      if (state === "ended") return undefined;
      state = "running";
      this.#running.add(key);
      const rows = await query.run().then(query.storable, () => undefined);
      return rows === undefined ? undefined : encodeResult(rows);
    };
    try {
      return await this.#entries.getOrSet(key, load, { ...this.#storing(options), onError: this.reportMiss });
    } finally {
      if (state === "running") this.#running.delete(key);
      state = "ended";
    }
  }
}

function keyOf(identity: unknown): string {
  return createHash("sha256").update(encodeResult(identity)).digest("hex");
}
