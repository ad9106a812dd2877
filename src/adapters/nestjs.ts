// Storage for @nestjs/throttler: a fixed-window counter for each visitor and route. A request over the limit
// replaces the window with a block, which is a count above any limit, so a block needs no entry of its own.

import type { Cache } from "../index.ts";
import { Counters, msLeft } from "./internal/fixed-window-counters.ts";
import { refuseOptions } from "./internal/known-options.ts";

/** Higher counts stand for a block, which lasts even if a `limit` function then returns more. */
const BLOCKED = 2 ** 40;

export interface ThrottlerStorageOptions {
  /** Key prefix. Each application that shares a cluster needs its own. @default "throttler:" */
  readonly prefix?: string | undefined;
  /** Allows requests when the cache fails. It warns either way. @default false */
  readonly passOnStoreError?: boolean | undefined;
}

/** A visitor's count, as @nestjs/throttler expects it. Times are in seconds. */
export interface ThrottlerRecord {
  totalHits: number;
  timeToExpire: number;
  isBlocked: boolean;
  timeToBlockExpire: number;
}

/**
 * A `storage` for `ThrottlerModule`.
 *
 * @example
 * ```ts
 * const storage = new RingholdThrottlerStorage(cache, { prefix: "shop:throttler:" });
 * ThrottlerModule.forRoot({ throttlers: [{ ttl: 60_000, limit: 100 }], storage });
 * ```
 */
export class RingholdThrottlerStorage {
  readonly #counters: Counters;
  readonly #failsOpen: boolean;

  constructor(
    cache: Cache,
    { prefix = "throttler:", passOnStoreError = false, ...others }: ThrottlerStorageOptions = {},
  ) {
    refuseOptions("RingholdThrottlerStorage", others);
    this.#counters = new Counters(cache.view(prefix));
    this.#failsOpen = passOnStoreError;
  }

  /** Counts one request. Durations are in milliseconds. Without a block, refusals end with the window. */
  async increment(
    key: string,
    ttl: number,
    limit: number,
    blockDuration: number,
    throttlerName: string,
  ): Promise<ThrottlerRecord> {
    const name = `${throttlerName}:${key}`;
    try {
      const blocks = blockDuration > 0;
      let window = await this.#counters.hit(name, { limit: blocks ? BLOCKED : Number(limit), windowMs: ttl });
      if (blocks && window.count > limit && window.count <= BLOCKED)
        window = await this.#counters.set(name, { count: BLOCKED + 1, windowMs: blockDuration });
      const timeToExpire = Math.ceil(msLeft(window) / 1000);
      const isBlocked = window.count > Math.min(limit, BLOCKED);
      return {
        totalHits: isBlocked ? Math.floor(limit) + 1 : window.count,
        timeToExpire,
        isBlocked,
        timeToBlockExpire: isBlocked ? timeToExpire : 0,
      };
    } catch (error) {
      if (!this.#failsOpen) throw error;
      return { totalHits: 0, timeToExpire: 0, isBlocked: false, timeToBlockExpire: 0 };
    }
  }
}
