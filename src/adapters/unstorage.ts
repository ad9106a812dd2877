// Driver for unstorage, the storage layer of Nitro and Nuxt. These frameworks load a driver as a module's
// default export. Their configuration holds plain data, not a client object, so the driver can open one.

import { type Cache, type CreateCacheOptions, connect, createCache, type Ttl } from "../index.ts";
import { asBuffer } from "./internal/buffers.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { refuseOptions } from "./internal/known-options.ts";
import { libraryTtl, SECONDS } from "./internal/ttl.ts";

export interface RingholdDriverOptions {
  /** Without this and `url`, the driver calls `createCache`, and needs a `base`. */
  readonly cache?: Cache | undefined;
  /** The cluster's URL. Until a node is reached, calls fail. */
  readonly url?: string | undefined;
  /** Options for `connect` or `createCache`. */
  readonly connect?: CreateCacheOptions | undefined;
  /** Key prefix, without its colon. `clear()` needs it, or a view as `cache`. @default none */
  readonly base?: string | undefined;
  /** Default TTL in seconds. @default no expiry */
  readonly ttl?: number | undefined;
}

interface ItemOptions {
  /** TTL in seconds. */
  readonly ttl?: number | undefined;
}

interface Item {
  readonly key: string;
  readonly value: unknown;
  readonly options?: ItemOptions;
}

/**
 * The driver for `createStorage({ driver })`.
 *
 * @example
 * ```ts
 * const storage = createStorage({ driver: ringholdDriver({ cache, base: "shop" }) });
 * await storage.setItem("cart:1", { items: 3 }, { ttl: 600 });
 * ```
 */
export default function ringholdDriver(options: RingholdDriverOptions) {
  // Nitro passes the name of the driver too.
  const {
    cache: ready,
    url,
    base = "",
    connect: _,
    ttl,
    driver: __,
    ...others
  }: RingholdDriverOptions & { readonly driver?: unknown } = options;
  refuseOptions("The unstorage driver", others);
  if (ready === undefined && url === undefined && base === "")
    throw new TypeError(
      "The ringhold driver needs either the `cache` or the `url` option, or a `base` to use createCache",
    );
  let opened: Promise<Cache> | undefined;
  const open = (): Promise<Cache> => {
    if (ready !== undefined) return Promise.resolve(ready);
    opened ??= openCache(options).catch((error: unknown) => {
      // Forget the failed attempt, so that the next call connects again.
      opened = undefined;
      throw error;
    });
    return opened;
  };
  let store: LibraryStore | undefined;
  const items = async (): Promise<LibraryStore> => {
    const cache = await open();
    store ??= new LibraryStore(cache, asPrefix(base));
    return store;
  };
  const ttlOf = (...given: readonly (ItemOptions | undefined)[]): Ttl | undefined =>
    libraryTtl(given.find((one) => one?.ttl !== undefined)?.ttl ?? ttl, SECONDS);
  const getItem = async (key: string) => (await (await items()).get<string>(key)) ?? null;
  const getItemRaw = async (key: string): Promise<unknown> =>
    asBuffer(await (await items()).get(key)) ?? null;
  const setItem = async (key: string, value: unknown, given?: ItemOptions): Promise<void> => {
    await (await items()).set({ key, value, ttl: ttlOf(given) });
  };

  return {
    name: "ringhold",
    options,
    getInstance: open,
    hasItem: async (key: string) => (await items()).has(key),
    getItem,
    getItemRaw,
    getItems: async (wanted: readonly { readonly key: string }[]) => {
      const values = await (await items()).getMany<string>(wanted.map(({ key }) => key));
      return wanted.map(({ key }, index) => ({ key, value: values[index] ?? null }));
    },
    setItem,
    setItemRaw: setItem,
    setItems: async (list: readonly Item[], common?: ItemOptions) => {
      const entries = list.map((item) => ({
        key: item.key,
        value: item.value,
        ttl: ttlOf(item.options, common),
      }));
      await (await items()).setMany(entries);
    },
    removeItem: async (key: string): Promise<void> => {
      await (await items()).delete(key);
    },
    getKeys: async (below: string) => (await items()).keys(asPrefix(below)),
    clear: async (below = "") => (await items()).clear(asPrefix(below)),
    /** Closes the connection only if the driver opened it. */
    dispose: async (): Promise<void> => {
      await (await opened)?.close();
    },
  };
}

function openCache({ url, connect: options }: RingholdDriverOptions): Promise<Cache> {
  // Not shared, because `dispose` closes it.
  return url === undefined
    ? createCache({ ...options, shared: false })
    : connect(url, { lazy: true, ...options });
}

/** Returns `base` as a key prefix that ends in a colon, or "" for none. */
function asPrefix(base = ""): string {
  return base === "" || base.endsWith(":") ? base : `${base}:`;
}
