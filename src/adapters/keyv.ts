// A store for Keyv, and so for cache-manager, NestJS, cacheable, got and whatever else takes one.

import { EventEmitter } from "node:events";
import type { Cache } from "../index.ts";

/** Values that the iterator reads at a time. */
const PAGE = 100;

/** What Keyv stores in one step. */
export interface KeyvRingholdEntry {
  readonly key: string;
  readonly value: unknown;
  /** Milliseconds. */
  readonly ttl?: number;
}

/**
 * A store for `new Keyv({ store })`. Takes the cache, or a view of it for a part of the keys.
 *
 * @example
 * ```ts
 * const users = new Keyv({ store: new KeyvRinghold(cache), namespace: "users" });
 * await users.set("1", { name: "Ada" }, 60_000);
 * ```
 */
export class KeyvRinghold extends EventEmitter {
  /** Keyv looks here whether it may use `iterator`, and knows stores by these names only. */
  readonly opts = { dialect: "redis", url: "" };
  /** Keyv's own; it sets it. */
  namespace: string | undefined;
  readonly #cache: Cache;

  constructor(cache: Cache) {
    super();
    this.#cache = cache;
  }

  get<Value>(key: string): Promise<Value | undefined> {
    return this.#cache.get<Value>(this.#nameOf(key));
  }

  getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    return this.#cache.getMany<Value>(keys.map((key) => this.#nameOf(key)));
  }

  set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    return this.#cache.set(this.#nameOf(key), value, { ttl });
  }

  setMany(entries: KeyvRingholdEntry[]): Promise<void> {
    return this.#cache.setMany(
      entries.map(({ key, value, ttl }) => ({ key: this.#nameOf(key), value, ttl })),
    );
  }

  delete(key: string): Promise<boolean> {
    return this.#cache.delete(this.#nameOf(key));
  }

  /** Returns whether any of them existed. */
  async deleteMany(keys: string[]): Promise<boolean> {
    return (await this.#cache.deleteMany(keys.map((key) => this.#nameOf(key)))) > 0;
  }

  has(key: string): Promise<boolean> {
    return this.#cache.has(this.#nameOf(key));
  }

  hasMany(keys: string[]): Promise<boolean[]> {
    return Promise.all(keys.map((key) => this.has(key)));
  }

  /** Clears the namespace; without one, all that it was given. */
  clear(): Promise<void> {
    return (this.#prefix() === "" ? this.#cache : this.#cache.view(this.#prefix())).clear();
  }

  async *iterator<Value>(): AsyncGenerator<[key: string, value: Value], void> {
    let names: string[] = [];
    for await (const name of this.#cache.keys({ prefix: this.#prefix() })) {
      if (names.push(name) < PAGE) continue;
      yield* await this.#entriesOf<Value>(names);
      names = [];
    }
    yield* await this.#entriesOf<Value>(names);
  }

  /** Without those that have gone meanwhile. */
  async #entriesOf<Value>(names: readonly string[]): Promise<[key: string, value: Value][]> {
    const values = await this.#cache.getMany<Value>(names);
    return values.flatMap((value, index) => (value === undefined ? [] : [[names[index]!, value]]));
  }

  #prefix(): string {
    return this.namespace ? `${this.namespace}:` : "";
  }

  /** Keyv has put the namespace before a key already, unless it was told not to. */
  #nameOf(key: string): string {
    return key.startsWith(this.#prefix()) ? key : this.#prefix() + key;
  }
}
