// The read and load statistics of a client, and of its namespaces.

import { LRUCache } from "lru-cache";
import type { TroubleCounts } from "../core/contract/state-machine-types.ts";
import type { NearSize, NearStats } from "../driver/near-layer.ts";

/** Counters of one client or namespace since the client connected, and its hit ratio. */
export interface CacheStats {
  /** Reads that found a fresh value, counted per key. */
  readonly hits: number;
  /** Keys that a read did not find. */
  readonly misses: number;
  /** Hits divided by all reads, from 0 to 1; 0 before the first read. */
  readonly hitRatio: number;
  /** Stale values that `getOrSet` returned (stale-while-revalidate). */
  readonly stale: number;
  /** How many times a `load` function was called. */
  readonly loads: number;
  /** Loads and refreshes that threw, timed out, or returned a value that cannot be encoded. */
  readonly loadErrors: number;
  readonly loadMs: number;
  /** Loads without stampede protection: the cache did not answer, or another client's load took too long. */
  readonly loadsAlone: number;
  /** Loaded values that were not stored: a newer write won, they were too large, or the write failed. */
  readonly notKept: number;
  /** Requests that were sent again, after a delay, a lost connection or a refusal. */
  readonly retries: number;
  /** Requests that another node answered in place of the key's first replica. */
  readonly failovers: number;
  /** Requests that failed because their time ran out. */
  readonly timeouts: number;
  /** Requests that failed with ERR_OVERLOADED, in this client or at a node. */
  readonly refusals: number;
  /** Requests that wait in this client now, because their node has enough of its calls. */
  readonly queued: number;
  /** The near cache's size and hits (option `near` of `connect`). */
  readonly near: NearStats;
}

/** Beyond this many namespaces, the least recently opened one counts from zero when it is opened again. */
const NAMESPACES_MAX = 10_000;

const NO_NEAR: NearSize = Object.freeze({ entries: 0, bytes: 0 });
const NO_TROUBLE: Readonly<TroubleCounts> = Object.freeze({
  retries: 0,
  failovers: 0,
  timeouts: 0,
  refusals: 0,
});

type LoadCount = "stale" | "loads" | "loadErrors" | "loadMs" | "loadsAlone" | "notKept";

export class ClientStats {
  #hits = 0;
  #misses = 0;
  #nearHits = 0;
  readonly #counts = { stale: 0, loads: 0, loadErrors: 0, loadMs: 0, loadsAlone: 0, notKept: 0 };

  /** For a namespace: the client's statistics, which include it. */
  readonly #total: ClientStats | undefined;
  #namespaces: LRUCache<string, ClientStats> | undefined;

  constructor(total?: ClientStats) {
    this.#total = total;
  }

  /** Returns the statistics of the namespace with this prefix, which all its instances share. */
  ofNamespace(prefix: string): ClientStats {
    if (this.#total !== undefined) return this.#total.ofNamespace(prefix);
    this.#namespaces ??= new LRUCache({ max: NAMESPACES_MAX, memoMethod: () => new ClientStats(this) });
    return this.#namespaces.memo(prefix);
  }

  count(name: LoadCount, amount = 1): void {
    this.#counts[name] += amount;
    this.#total?.count(name, amount);
  }

  read(isFound: boolean): void {
    if (isFound) this.#hits++;
    else this.#misses++;
    this.#total?.read(isFound);
  }

  nearHit(): void {
    this.#nearHits++;
    this.#total?.nearHit();
  }

  snapshot(near = NO_NEAR, trouble = NO_TROUBLE, queued = 0): CacheStats {
    const reads = this.#hits + this.#misses;
    return {
      hits: this.#hits,
      misses: this.#misses,
      hitRatio: reads === 0 ? 0 : this.#hits / reads,
      ...this.#counts,
      loadMs: Math.round(this.#counts.loadMs),
      ...trouble,
      queued,
      near: { hits: this.#nearHits, ...near },
    };
  }
}
