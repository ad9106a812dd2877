// A map that keeps only what was set recently, in two generations, so that it needs no timer and no list.

export class RecentMap<K, V> {
  readonly #weightMax: number;
  #newer = new Map<K, V>();
  #older = new Map<K, V>();
  #weight = 0;

  /** @param weightMax An entry stays until between this weight and twice as much has been set after it. */
  constructor(weightMax: number) {
    this.#weightMax = weightMax;
  }

  get(key: K): V | undefined {
    return this.#weight === 0 ? undefined : (this.#newer.get(key) ?? this.#older.get(key));
  }

  set(key: K, value: V, weight = 1): void {
    if (this.#weight >= this.#weightMax) {
      this.#older = this.#newer;
      this.#newer = new Map();
      this.#weight = 0;
    }
    this.#newer.set(key, value);
    this.#weight += weight;
  }
}
