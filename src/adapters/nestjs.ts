// Storage for @nestjs/throttler: a fixed-window counter for each visitor and route. The first request over
// the limit moves the end of the window to the end of the block, so a block needs no entry of its own.

import type { Cache } from "../index.ts";
import { Counters, msLeft } from "./internal/fixed-window-counters.ts";

export interface ThrottlerStorageOptions {
  /** Key prefix. Each application that shares a cluster needs its own. @default "throttler:" */
  readonly prefix?: string | undefined;
  /** Whether a request is allowed when the cache fails. Otherwise it fails too. @default false */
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
 * const storage = new RingholdThrottlerStorage(cache);
 * ThrottlerModule.forRoot({ throttlers: [{ ttl: 60_000, limit: 100 }], storage });
 * ```
 */
export class RingholdThrottlerStorage {
  readonly #counters: Counters;
  readonly #failsOpen: boolean;

  constructor(
    cache: Cache,
    { prefix = "throttler:", passOnStoreError = false }: ThrottlerStorageOptions = {},
  ) {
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
      const window = await this.#counters.hit(name, { limit, windowMs: ttl });
      const startsBlock = window.count === Math.floor(limit) + 1 && blockDuration > 0;
      if (startsBlock) await this.#counters.extend(name, blockDuration);
      const timeToExpire = Math.ceil((startsBlock ? blockDuration : msLeft(window)) / 1000);
      const isBlocked = window.count > limit;
      return {
        totalHits: window.count,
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
