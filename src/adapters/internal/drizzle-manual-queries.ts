// `get` and `put` of the query cache, for a program that calls them itself. The time from a miss to its `put`
// is a load of `getOrSet`, so rows that an invalidation has overlapped are not stored.
//
// A `put` does not say which miss it follows. So the misses of a key that overlap form one load, which begins
// with the first of them and stores the rows of the last `put`.

import { randomUUID } from "node:crypto";
import type { CachedQueries, Rows } from "./drizzle-queries.ts";

interface Load {
  /** The calls of `get` that have missed and had no `put`. */
  missesOpen: number;
  /** Resolves once the load has begun, or with the rows that another process has stored instead. */
  readonly begun: Promise<unknown>;
  /** Set once the load has begun. */
  end?: (rows?: Rows) => void;
}

export class ManualQueries {
  readonly #queries: CachedQueries;
  /** The keys say nothing of their database, so no other query cache may read these rows. */
  readonly #name = randomUUID();
  readonly #loads = new Map<string, Load>();

  constructor(queries: CachedQueries) {
    this.#queries = queries;
  }

  async get(key: string): Promise<unknown[] | undefined> {
    const found = await this.#queries.find(this.#name + key);
    if (found !== undefined) return found as unknown[];
    const earlier = this.#loads.get(key);
    const load = earlier ?? this.#begin(key);
    load.missesOpen++;
    const rows = await load.begun;
    // What an earlier call has found may be older than this caller's latest write.
    return rows !== undefined && earlier !== undefined ? this.get(key) : (rows as unknown[] | undefined);
  }

  async put(key: string, rows: Rows): Promise<void> {
    const load = this.#loads.get(key);
    if (load?.end !== undefined && --load.missesOpen === 0) load.end(rows);
  }

  #begin(key: string): Load {
    let onBegun: (rows: unknown) => void = () => {};
    const load: Load = { missesOpen: 0, begun: new Promise((resolve) => (onBegun = resolve)) };
    const run = (signal: AbortSignal): Promise<Rows | undefined> =>
      new Promise((resolve) => {
        load.end = (rows) => {
          if (this.#loads.get(key) === load) this.#loads.delete(key);
          resolve(rows);
        };
        signal.addEventListener("abort", () => load.end?.());
        onBegun(undefined);
      });
    this.#loads.set(key, load);
    void this.#queries.findOrStore(this.#name + key, run).then((rows) => {
      if (load.end === undefined) this.#loads.delete(key);
      onBegun(rows);
    });
    return load;
  }
}
