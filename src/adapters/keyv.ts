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
import { CacheError } from "../base/errors.ts";
import type { Cache } from "../index.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { KeyForms } from "./internal/keyv-key-forms.ts";
import { isView } from "./internal/long-key-hashing.ts";
import { libraryTtl, MILLISECONDS } from "./internal/ttl.ts";

/** Concurrency limit for the per-key calls of `hasMany` and `deleteMany`. Each call has its own timeout. */
const CALLS_MAX = 100;
const NAMESPACE_DEFAULT = "keyv";

/** One entry of `setMany`. */
export interface KeyvRingholdEntry {
  readonly key: string;
  readonly value: unknown;
  /** TTL in milliseconds. */
  readonly ttl?: number;
}

/**
 * A store for `new Keyv({ store })`. It takes a cache, or a `cache.view(prefix)` to use only keys with that
 * prefix. Each Keyv instance needs its own store, and those with the same namespace share their entries.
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
  readonly #store: LibraryStore;
  readonly #isView: boolean;
  readonly #forms = new KeyForms();
  /** How many `error` listeners the store had when its Keyv last took it or set the namespace. */
  #listenerCount: number | undefined;
  #namespace: string | undefined;
  #isKeyv6 = false;

  constructor(cache: Cache) {
    super();
    this.#store = new LibraryStore(cache);
    this.#isView = isView(cache);
  }

  /** The key namespace, which Keyv assigns when it is given this store. A second Keyv cannot change it. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    // Each Keyv adds an `error` listener before it assigns its namespace. One that changes its own adds none.
    const count = this.listenerCount("error");
    if (namespace !== this.#namespace && count > (this.#listenerCount ?? count))
      throw new CacheError(
        "ERR_INVALID_OPTION",
        `Cannot use one KeyvRinghold for the namespaces ${this.#namespace} and ${namespace}: create one for each Keyv`,
      );
    this.#namespace = namespace;
    this.#listenerCount = count;
  }

  /**
   * Only Keyv 6 reads this property, so the getter records that Keyv 6 is in use. Returning no capabilities
   * makes Keyv 6 pass a relative ttl, as Keyv 5 does.
   */
  get capabilities(): undefined {
    this.#isKeyv6 = true;
    // Keyv 6 adds its listener next, and may assign no namespace.
    this.#listenerCount ??= this.listenerCount("error") + 1;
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
    await this.#store.set({ key: this.#fullKey(key, true), value, ttl: libraryTtl(ttl, MILLISECONDS) });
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
      yield [this.#isKeyv6 ? key.slice(prefix.length) : this.#forms.givenKey(key, prefix), value];
    }
  }

  #prefix(): string {
    // Keyv 6 has no default namespace. Use that of Keyv 5, so that `clear()` works. A view needs none,
    // because `clear()` affects only the keys under the view's own prefix.
    const namespace = this.#namespace || (this.#isKeyv6 && !this.#isView ? NAMESPACE_DEFAULT : "");
    return namespace && `${namespace}:`;
  }

  #fullKey(key: string, isSet = false): string {
    const prefix = this.#prefix();
    return this.#isKeyv6 ? prefix + key : this.#forms.fullKey(key, { prefix, isSet });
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
