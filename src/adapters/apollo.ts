// Apollo Server cache adapter, for full responses, persisted queries and data source results.

import type { Cache } from "../index.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { refuseOptions } from "./internal/known-options.ts";
import { libraryTtl, SECONDS } from "./internal/ttl.ts";

export interface ApolloCacheOptions {
  /** Key prefix. Caches with the same prefix share their entries. @default "apollo:" */
  readonly prefix?: string | undefined;
}

/**
 * A `KeyValueCache` for `new ApolloServer({ cache })`.
 *
 * @example
 * ```ts
 * new ApolloServer({ typeDefs, resolvers, cache: new ApolloCache(cache, { prefix: "apollo:shop:" }) });
 * ```
 */
export class ApolloCache {
  readonly #values: LibraryStore;

  /** @throws {CacheError} ERR_INVALID_OPTION */
  constructor(cache: Cache, { prefix = "apollo:", ...others }: ApolloCacheOptions = {}) {
    refuseOptions("ApolloCache", others);
    this.#values = new LibraryStore(cache.view(prefix));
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
