// Keyv 5 passes its store `users:7` for the key `7`. With `useKeyPrefix: false` it passes the *bare* key, for
// which the store adds the namespace. Then `7` and `users:7` name one entry, so the later is refused.
//
// Rejected alternative: other entries for bare keys. Some versions of Keyv omit the namespace in `setMany`
// only, with default options, and the store cannot read `useKeyPrefix`. So only a bare `set` proves it off.

import { CacheError } from "../../base/errors.ts";

/** A store that has had this many keys with the namespace, and no bare one, refuses to set a bare one. */
const PREFIXED_MAX = 1_000;

export class KeyForms {
  /** The keys with the namespace that came before the first bare `set`. */
  readonly #prefixed = new Set<string>();
  #hasBareKeys = false;

  /**
   * Returns the key of the entry.
   *
   * @throws {CacheError} ERR_INVALID_ARGUMENT when another key may name that entry
   */
  fullKey(key: string, { prefix, isSet }: { readonly prefix: string; readonly isSet: boolean }): string {
    if (prefix === "") return key;
    const isFull = this.#prefixed.size === PREFIXED_MAX;
    if (key.startsWith(prefix)) {
      if (this.#hasBareKeys && !this.#prefixed.has(key)) throw ambiguityError(prefix);
      if (!isFull) this.#prefixed.add(key);
      return key;
    }
    if (isSet && !isFull) this.#hasBareKeys = true;
    if (this.#hasBareKeys ? this.#prefixed.has(prefix + key) : isSet) throw ambiguityError(prefix);
    return prefix + key;
  }

  /** Returns the form of an entry's key that {@link fullKey} accepts. */
  givenKey(key: string, prefix: string): string {
    return this.#hasBareKeys && !this.#prefixed.has(key) ? key.slice(prefix.length) : key;
  }
}

function ambiguityError(prefix: string): CacheError {
  return new CacheError(
    "ERR_INVALID_ARGUMENT",
    `Cannot tell a key that begins with "${prefix}" from the same key without that, because useKeyPrefix is off: ` +
      "turn it on, or use a view instead of the namespace",
    { applied: "no" },
  );
}
