// Wraps a cache with the semantics that key-value libraries expect: any string is a valid key, and a TTL that
// has already passed deletes the entry. Keys that Ringhold would reject are hashed. Such an entry stores the
// original key with its value, so that listing can return the original key. Listing and clearing skip locks.

import { TIMEOUT_MS } from "../../base/default-ttl.ts";
import { CacheError } from "../../base/errors.ts";
import { hasLockFields, LOCK_PREFIX } from "../../base/keys/lock-format.ts";
import type { Cache, CacheEntry, ReadOptions, SetOptions, Ttl, ViewOptions } from "../../index.ts";
import { rethrowingReporter } from "./failure-reporter.ts";
import { headOf, isHashed, isView, nameOf } from "./long-key-hashing.ts";
import { boundedTtl } from "./ttl.ts";

/** Page size for reading or deleting listed keys, which bounds the values held in memory. */
const PAGE_KEYS_MAX = 100;

export interface StoreEntry {
  readonly key: string;
  readonly value: unknown;
  /** Defaults to the cache's own ttl. */
  readonly ttl?: Ttl | undefined;
}

/** The value stored under a hashed key. The original key is kept as JSON, so lone surrogates survive. */
type KeyedValue = readonly [keyJson: string, value: unknown];

/** The cache operations that adapters need, for keys of any length. Errors are reported, and passed on. */
export class LibraryStore {
  readonly #cache: Cache;
  readonly #prefix: string;
  readonly #fail: (error: unknown) => never;

  /** @param prefix The adapter's own prefix within `cache`, whose entries get the `defaults`. */
  constructor(cache: Cache, prefix = "", defaults?: ViewOptions) {
    this.#cache = prefix === "" ? cache : cache.view(prefix, defaults);
    this.#prefix = prefix;
    this.#fail = rethrowingReporter(cache);
  }

  /** The client's `timeout`, unless the application's proxy hides it. */
  get timeoutMs(): number | undefined {
    const value: unknown = Object.getOwnPropertyDescriptor(this.#cache, TIMEOUT_MS)?.value;
    return typeof value === "number" ? value : undefined;
  }

  async get<T>(key: string): Promise<T | undefined> {
    const name = this.#nameOf(key);
    return valueIn<T>(name, await this.#cache.get(name).catch(this.#fail));
  }

  async getEntry<T>(key: string, options?: ReadOptions): Promise<CacheEntry<T> | undefined> {
    const name = this.#nameOf(key);
    const entry = await this.#cache.getEntry(name, options).catch(this.#fail);
    const value = valueIn<T>(name, entry?.value);
    return entry === undefined || value === undefined ? undefined : { ...entry, value };
  }

  async getMany<T>(keys: readonly string[]): Promise<(T | undefined)[]> {
    const names = keys.map((key) => this.#nameOf(key));
    const stored = await this.#cache.getMany(names).catch(this.#fail);
    return names.map((name, index) => valueIn<T>(name, stored[index]));
  }

  async take<T>(key: string): Promise<T | undefined> {
    const name = this.#nameOf(key);
    return valueIn<T>(name, await this.#cache.take(name).catch(this.#fail));
  }

  has(key: string): Promise<boolean> {
    return this.#cache.has(this.#nameOf(key)).catch(this.#fail);
  }

  async set(entry: StoreEntry, options?: Pick<SetOptions, "evictLast">): Promise<void> {
    const { key, value, ttl } = this.#storedForm(entry);
    if (hasPassed(ttl)) await this.#cache.delete(key).catch(this.#fail);
    else await this.#cache.set(key, value, { ...options, ttl }).catch(this.#fail);
  }

  /**
   * Stores a session, if the condition holds, and returns whether it did. If an existing
   * session outgrows the pinned quota, it is stored unpinned: the change may be a logout or a ban, and an
   * eviction does less harm than keeping the old session.
   */
  async saveSession(
    entry: StoreEntry,
    condition: Pick<SetOptions, "ifVersion" | "ifPresent"> = {},
  ): Promise<boolean> {
    const { ifVersion, ifPresent } = condition;
    const { key, value, ttl } = this.#storedForm(entry);
    if (hasPassed(ttl))
      return this.#cache.delete(key, ifVersion === undefined ? {} : { ifVersion }).catch(this.#fail);
    const unpin = async (error: unknown): Promise<boolean> => {
      if (!isFull(error)) throw error;
      if (ifPresent || ifVersion !== undefined)
        return this.#cache.set(key, value, { ttl, pinned: false, ...condition });
      if (await this.#cache.set(key, value, { ttl, pinned: false, ifPresent: true })) return true;
      throw error;
    };
    return this.#cache
      .set(key, value, { ttl, ...condition })
      .catch(unpin)
      .catch(this.#fail);
  }

  /** If a key occurs twice, its last entry wins. */
  async setMany(entries: readonly StoreEntry[]): Promise<void> {
    const last = [...new Map(entries.map((entry) => [entry.key, entry])).values()];
    const passed = last.filter(({ ttl }) => hasPassed(ttl)).map(({ key }) => key);
    const live = last.filter(({ ttl }) => !hasPassed(ttl));
    await this.#cache.setMany(live.map((entry) => this.#storedForm(entry))).catch(this.#fail);
    if (passed.length > 0) await this.deleteMany(passed);
  }

  touch(key: string, ttl: Ttl): Promise<boolean> {
    if (hasPassed(ttl)) return this.delete(key);
    return this.#cache
      .touch(this.#nameOf(key), typeof ttl === "number" ? boundedTtl(ttl) : ttl)
      .catch(this.#fail);
  }

  delete(key: string): Promise<boolean> {
    return this.#cache.delete(this.#nameOf(key)).catch(this.#fail);
  }

  /** Returns how many of the keys existed. */
  deleteMany(keys: readonly string[]): Promise<number> {
    return this.#cache.deleteMany(keys.map((key) => this.#nameOf(key))).catch(this.#fail);
  }

  /**
   * Deletes the keys that begin with `prefix`, in one step if possible. They are listed instead if the prefix
   * overlaps that of the cache's locks, or is longer than the 128 code points that a hashed key keeps.
   *
   * @throws {CacheError} ERR_INVALID_OPTION without a prefix or a view, when it would empty the whole cache
   */
  clear(prefix = ""): Promise<void> {
    return this.#clear(prefix).catch(this.#fail);
  }

  async #clear(prefix: string): Promise<void> {
    const whole = this.#prefix + prefix;
    if (whole === "" && !isView(this.#cache))
      throw new CacheError(
        "ERR_INVALID_OPTION",
        "Cannot clear a store without a key prefix, which would delete sessions and all other entries: give it a prefix, or cache.view(prefix)",
        { applied: "no" },
      );
    if (headOf(prefix) !== prefix) {
      for await (const names of this.#pages(prefix)) await this.deleteMany(await this.#keysOf(names, prefix));
    } else if (LOCK_PREFIX.startsWith(whole) || whole.startsWith(LOCK_PREFIX)) {
      for await (const names of this.#pages(prefix)) await this.#cache.deleteMany(names);
    } else {
      await (prefix === "" ? this.#cache : this.#cache.view(prefix)).clear();
    }
  }

  /**
   * Returns the keys that begin with `prefix`, unordered. For a hashed key, it reads the original key from
   * the entry.
   */
  async keys(prefix = ""): Promise<string[]> {
    const keys: string[] = [];
    for await (const names of this.#pages(prefix)) keys.push(...(await this.#keysOf(names, prefix)));
    return keys;
  }

  /** Yields the entries whose keys begin with `prefix`, in no order. */
  async *entries<T>(prefix = ""): AsyncGenerator<[key: string, value: T], void> {
    for await (const names of this.#pages(prefix)) {
      yield* (await this.#read<T>(names)).filter(([key]) => key.startsWith(prefix));
    }
  }

  /**
   * Yields pages of stored keys that match the first 128 code points of `prefix`, which is all that a hashed
   * key keeps. Callers must therefore check each original key against the whole prefix.
   */
  async *#pages(prefix: string): AsyncGenerator<readonly string[], void> {
    let names: string[] = [];
    for await (const name of this.#cache.keys({ prefix: headOf(prefix) })) {
      if (names.push(name) < PAGE_KEYS_MAX) continue;
      yield await this.#withoutLocks(names);
      names = [];
    }
    if (names.length > 0) yield await this.#withoutLocks(names);
  }

  async #withoutLocks(names: readonly string[]): Promise<readonly string[]> {
    const candidates = names.filter((name) => (this.#prefix + name).includes(LOCK_PREFIX));
    if (candidates.length === 0) return names;
    const values = await this.#cache.getMany(candidates, { near: false });
    // A key that is gone may be a released lock, which can be taken again at any moment.
    const locks = candidates.filter(
      (_, index) => values[index] === undefined || hasLockFields(values[index]),
    );
    return names.filter((name) => !locks.includes(name));
  }

  async #keysOf(names: readonly string[], prefix: string): Promise<string[]> {
    const hashed = await this.#read(names.filter(isHashed));
    const keys = [...names.filter((name) => !isHashed(name)), ...hashed.map(([key]) => key)];
    return keys.filter((key) => key.startsWith(prefix));
  }

  /** Reads the stored keys `names`, and returns `[key before hashing, value]` for each that still exists. */
  async #read<T>(names: readonly string[]): Promise<[key: string, value: T][]> {
    const stored = await this.#cache.getMany(names);
    return names.flatMap((name, index): [string, T][] => {
      const value = stored[index];
      if (!isHashed(name)) return value === undefined ? [] : [[name, value as T]];
      return isKeyedValue(value) ? [[JSON.parse(value[0]) as string, value[1] as T]] : [];
    });
  }

  #storedForm({ key, value, ttl }: StoreEntry): StoreEntry {
    const name = this.#nameOf(key);
    return {
      key: name,
      value: isHashed(name) ? ([JSON.stringify(key), value] satisfies KeyedValue) : value,
      ttl: typeof ttl === "number" ? boundedTtl(ttl) : ttl,
    };
  }

  #nameOf(key: string): string {
    return nameOf(this.#cache, key);
  }
}

export function isFull(error: unknown): boolean {
  return error instanceof Error && "code" in error && error.code === "ERR_FULL";
}

function hasPassed(ttl: Ttl | undefined): boolean {
  return typeof ttl === "number" && ttl <= 0;
}

function valueIn<T>(name: string, stored: unknown): T | undefined {
  if (!isHashed(name)) return stored as T | undefined;
  return isKeyedValue(stored) ? (stored[1] as T) : undefined;
}

function isKeyedValue(stored: unknown): stored is KeyedValue {
  return Array.isArray(stored) && stored.length === 2 && typeof stored[0] === "string";
}
