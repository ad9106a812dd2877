// Ringhold driver for bentocache's L2 layer, the cache that all instances of an application share.

import type { Cache } from "../index.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { refuseOptions } from "./internal/known-options.ts";
import { libraryTtl, MILLISECONDS } from "./internal/ttl.ts";

/** Begins the key of the time at which a tag was invalidated. Without it, the tag's old entries return. */
const TAG_RECORD = "___bc:t:";

export interface RingholdDriverOptions {
  readonly cache: Cache;
  /** Key prefix. @default bentocache's own, "bentocache" */
  readonly prefix?: string | undefined;
}

/**
 * A driver for `bentostore().useL2Layer()`.
 *
 * @example
 * ```ts
 * const bento = new BentoCache({
 *   default: "shared",
 *   stores: { shared: bentostore().useL2Layer(ringholdDriver({ cache, prefix: "shop" })) },
 * });
 * ```
 */
export function ringholdDriver(options: RingholdDriverOptions) {
  const { cache: _, prefix: __, ...others } = options;
  refuseOptions("The bentocache driver", others);
  return {
    options,
    /** bentocache calls this with the `options` above, and a default `prefix`. */
    factory: ({ cache, prefix = "" }: RingholdDriverOptions): RingholdDriver =>
      new RingholdDriver(cache, prefix.replace(/:+$/, "")),
  };
}

class RingholdDriver {
  readonly type = "l2";
  readonly #cache: Cache;
  readonly #store: LibraryStore;
  /** The key prefix with its trailing colon, or "" if there is none. */
  readonly #prefix: string;

  constructor(cache: Cache, prefix: string) {
    this.#cache = cache;
    this.#store = new LibraryStore(cache);
    this.#prefix = prefix === "" ? "" : `${prefix}:`;
  }

  namespace(name: string): RingholdDriver {
    return new RingholdDriver(this.#cache, this.#prefix + name);
  }

  get(key: string): Promise<string | undefined> {
    return this.#store.get<string>(this.#prefix + key);
  }

  /** Only the early releases of bentocache 1 call this. */
  has(key: string): Promise<boolean> {
    return this.#store.has(this.#prefix + key);
  }

  pull(key: string): Promise<string | undefined> {
    return this.#store.take<string>(this.#prefix + key);
  }

  /** @param ttl Milliseconds. In bentocache, 0 means that no TTL is given. */
  async set(key: string, value: string, ttl?: number): Promise<boolean> {
    const entry = { key: this.#prefix + key, value, ttl: libraryTtl(ttl, MILLISECONDS) };
    await this.#store.set(entry, key.startsWith(TAG_RECORD) ? { evictLast: true } : {});
    return true;
  }

  clear(): Promise<void> {
    return this.#store.clear(this.#prefix);
  }

  delete(key: string): Promise<boolean> {
    return this.#store.delete(this.#prefix + key);
  }

  async deleteMany(keys: string[]): Promise<boolean> {
    await this.#store.deleteMany(keys.map((key) => this.#prefix + key));
    return true;
  }

  /** Does nothing: the application owns the cache connection. */
  async disconnect(): Promise<void> {}
}
