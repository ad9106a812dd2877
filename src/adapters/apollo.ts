// Apollo Server cache adapter, for full responses, persisted queries and data source results.

import type { Cache } from "../index.ts";
import { creationSite } from "./internal/creation-site.ts";
import { claimDefaultPrefix } from "./internal/default-prefixes.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { refuseOptions } from "./internal/known-options.ts";
import { libraryTtl, SECONDS } from "./internal/ttl.ts";

export interface ApolloCacheOptions {
  /** Key prefix. Only one `ApolloCache` of a cache may omit it. @default "apollo:" */
  readonly prefix?: string | undefined;
}

/**
 * A `KeyValueCache` for `new ApolloServer({ cache })`.
 *
 * @example
 * ```ts
 * const server = new ApolloServer({ typeDefs, resolvers, cache: new ApolloCache(cache) });
 * ```
 */
export class ApolloCache {
  readonly #values: LibraryStore;

  /** @throws {CacheError} ERR_INVALID_OPTION */
  constructor(cache: Cache, { prefix, ...others }: ApolloCacheOptions = {}) {
    refuseOptions("ApolloCache", others);
    if (prefix === undefined)
      claimDefaultPrefix(cache, creationSite(ApolloCache), {
        adapter: "ApolloCache",
        advice: "set its prefix",
      });
    this.#values = new LibraryStore(cache.view(prefix ?? "apollo:"));
  }

  get(key: string): Promise<string | undefined> {
    return this.#values.get<string>(key);
  }

  /** @param options `ttl` in seconds; without it the value stays until it is evicted. */
  set(key: string, value: string, { ttl }: { ttl?: number | null } = {}): Promise<void> {
    // Unlike in other libraries, 0 deletes the entry, and the cache refuses NaN.
    const lifetime = typeof ttl === "number" ? ttl * SECONDS : libraryTtl(ttl, SECONDS);
    return this.#values.set({ key, value, ttl: lifetime });
  }

  delete(key: string): Promise<boolean> {
    return this.#values.delete(key);
  }
}
