// The cache of Apollo Server: whole answers, persisted queries, and what data sources fetch.

import type { Cache } from "../index.ts";
import { LibraryStore } from "./internal/library-store.ts";

export interface ApolloCacheOptions {
  /** What the keys begin with. @default "apollo:" */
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

  constructor(cache: Cache, { prefix = "apollo:" }: ApolloCacheOptions = {}) {
    this.#values = new LibraryStore(cache.view(prefix));
  }

  get(key: string): Promise<string | undefined> {
    return this.#values.get<string>(key);
  }

  /** @param options `ttl` in seconds; without it the value stays for as long as there is room. */
  set(key: string, value: string, { ttl }: { ttl?: number | null } = {}): Promise<void> {
    return this.#values.set({ key, value, ttl: typeof ttl === "number" ? ttl * 1000 : undefined });
  }

  delete(key: string): Promise<boolean> {
    return this.#values.delete(key);
  }
}
