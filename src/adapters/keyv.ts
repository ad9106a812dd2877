// Store for Keyv 5 and 6, and so for libraries built on Keyv: cache-manager, NestJS, cacheable, got.
//
// The two versions call the same methods with different meanings:
//
//                        Keyv 5                    Keyv 6
//   keys in and out      include the namespace     omit the namespace
//   default namespace    "keyv"                    none
//   deleteMany returns   one boolean               a boolean for each key
//
// The adapter stores an entry under the same key for both versions, so entries survive a Keyv upgrade.

import { EventEmitter } from "node:events";
import type { Cache } from "../index.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { isView } from "./internal/long-key-hashing.ts";
import { warnUnlessView } from "./internal/prefix-warning.ts";
import { libraryTtl, MILLISECONDS } from "./internal/ttl.ts";

/** Concurrency limit for the per-key calls of `hasMany` and `deleteMany`. Each call has its own timeout. */
const CALLS_MAX = 100;

/** One entry of `setMany`. */
export interface KeyvRingholdEntry {
  readonly key: string;
  readonly value: unknown;
  /** TTL in milliseconds. */
  readonly ttl?: number;
}

/**
 * A store for `new Keyv({ store })`. It takes a cache, or a `cache.view(prefix)` to use only keys with that
 * prefix. Each Keyv instance needs its own store.
 *
 * @example
 * ```ts
 * const users = new Keyv({ store: new KeyvRinghold(cache), namespace: "users" });
 * await users.set("1", { name: "Ada" }, 60_000);
 * ```
 */
export class KeyvRinghold extends EventEmitter {
  /** Poses as a Redis store, because Keyv 5 enables `iterator` only for store types that it knows. */
  readonly opts = { dialect: "redis", url: "" };
  /** The key namespace, which Keyv assigns when it is given this store. */
  namespace: string | undefined;
  readonly #cache: Cache;
  readonly #store: LibraryStore;
  readonly #isView: boolean;
  #isKeyv6 = false;
  #hasWarned = false;

  constructor(cache: Cache) {
    super();
    this.#cache = cache;
    this.#store = new LibraryStore(cache);
    this.#isView = isView(cache);
  }

  /**
   * Only Keyv 6 reads this property, so the getter records that Keyv 6 is in use. Returning no capabilities
   * makes Keyv 6 pass a relative ttl, as Keyv 5 does.
   */
  get capabilities(): undefined {
    this.#isKeyv6 = true;
    return undefined;
  }

  // Keyv 6 recognises a store by its `async` methods. Without the keyword, it would send an extra probe call.

  async get<Value>(key: string): Promise<Value | undefined> {
    return this.#store.get<Value>(this.#fullKey(key));
  }

  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return this.#store.getMany<Value>(keys.map((key) => this.#fullKey(key)));
  }

  async set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    await this.#store.set({ key: this.#fullKey(key), value, ttl: libraryTtl(ttl, MILLISECONDS) });
    return true;
  }

  /** Stores the entries and returns `true` for each. The `void` overload only satisfies Keyv 5's types. */
  setMany(entries: KeyvRingholdEntry[]): Promise<void>;
  setMany(entries: KeyvRingholdEntry[]): Promise<boolean[]>;
  async setMany(entries: KeyvRingholdEntry[]): Promise<unknown> {
    await this.#store.setMany(
      entries.map(({ key, value, ttl }) => ({
        key: this.#fullKey(key),
        value,
        ttl: libraryTtl(ttl, MILLISECONDS),
      })),
    );
    return entries.map(() => true);
  }

  async delete(key: string): Promise<boolean> {
    return this.#store.delete(this.#fullKey(key));
  }

  /** For Keyv 5, returns whether any of the keys existed. For Keyv 6, returns one boolean per key. */
  deleteMany(keys: string[]): Promise<boolean>;
  deleteMany(keys: string[]): Promise<boolean[]>;
  async deleteMany(keys: string[]): Promise<boolean | boolean[]> {
    if (this.#isKeyv6) return forEachKey(keys, (key) => this.delete(key));
    return (await this.#store.deleteMany(keys.map((key) => this.#fullKey(key)))) > 0;
  }

  async has(key: string): Promise<boolean> {
    return this.#store.has(this.#fullKey(key));
  }

  async hasMany(keys: string[]): Promise<boolean[]> {
    return forEachKey(keys, (key) => this.has(key));
  }

  /** Clears the namespace. */
  async clear(): Promise<void> {
    await this.#store.clear(this.#prefix());
  }

  async *iterator<Value>(): AsyncGenerator<[key: string, value: Value], void> {
    const prefix = this.#prefix();
    for await (const [key, value] of this.#store.entries<Value>(prefix)) {
      yield [this.#isKeyv6 ? key.slice(prefix.length) : key, value];
    }
  }

  #prefix(): string {
    if (this.namespace) return `${this.namespace}:`;
    // Keyv 6 has no default namespace. Use "keyv:", or `clear()` would empty the whole cluster. A view needs
    // no namespace, because `clear()` affects only the keys under the view's own prefix.
    if (this.#isKeyv6 && !this.#isView) return "keyv:";
    // The constructor cannot warn, because Keyv assigns the namespace later.
    if (!this.#hasWarned)
      warnUnlessView(this.#cache, {
        adapter: "KeyvRinghold",
        advice: 'give it cache.view("keyv:"), or give Keyv a namespace',
      });
    this.#hasWarned = true;
    return "";
  }

  #fullKey(key: string): string {
    const prefix = this.#prefix();
    // Keyv 5 has already prefixed the key with the namespace, unless its `useKeyPrefix` is off.
    return !this.#isKeyv6 && key.startsWith(prefix) ? key : prefix + key;
  }
}

async function forEachKey(
  keys: readonly string[],
  call: (key: string) => Promise<boolean>,
): Promise<boolean[]> {
  const results: boolean[] = [];
  for (let start = 0; start < keys.length; start += CALLS_MAX) {
    results.push(...(await Promise.all(keys.slice(start, start + CALLS_MAX).map(call))));
  }
  return results;
}
