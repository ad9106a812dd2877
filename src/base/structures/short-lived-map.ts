// A Map for items that are added and deleted at a high rate, whatever their keys. A long-lived Map keeps such
// items alive until a major collection (`number-map.ts` explains why). This one continues in a copy from time
// to time, to which no earlier table points.

/** A copy waits for this many deletions, and for more with each item, so that it costs each one little. */
const DELETIONS_PER_COPY = 1_024;
const DELETIONS_PER_ITEM = 8;

export class ShortLivedMap<K, V> {
  #map = new Map<K, V>();
  #deletions = 0;

  get(key: K): V | undefined {
    return this.#map.size === 0 ? undefined : this.#map.get(key);
  }

  set(key: K, value: V): void {
    this.#map.set(key, value);
  }

  delete(key: K): void {
    this.#map.delete(key);
    if (++this.#deletions < DELETIONS_PER_COPY + DELETIONS_PER_ITEM * this.#map.size) return;
    this.#deletions = 0;
    this.#map = new Map(this.#map);
  }
}
