// Rate limiter stores for express-rate-limit, @fastify/rate-limit and rate-limiter-flexible. Each store
// counts calls in a fixed window that starts with the first call, and reports when that window ends.
// Limiters with the same prefix share their counters. One without a prefix is named by its window and limit.
//
// Increments are idempotent: a call is counted exactly once, even if it is retried after a node failure.

import { CacheError } from "../base/errors.ts";
import type { Cache } from "../index.ts";
import { failureReporter, rethrowingReporter } from "./internal/failure-reporter.ts";
import { Counters, msLeft } from "./internal/fixed-window-counters.ts";
import type { Window } from "./internal/flood-guard.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { refuseOptions } from "./internal/known-options.ts";

const EXPRESS_PREFIX = "rl:";
const FASTIFY_PREFIX = "fastify-rate-limit-";
const FLEXIBLE_PREFIX = "rlflx:";
/** The limit to assume where each refused call must reach the cluster. */
const NO_LIMIT = Number.POSITIVE_INFINITY;

export interface RateLimitStoreOptions {
  readonly cache: Cache;
  /**
   * Key prefix. Limiters with the same prefix share their counters, so they need the same window.
   * @default "rl:", followed by the limiter's window and limit
   */
  readonly prefix?: string | undefined;
}

/** The options that express-rate-limit passes to its store. */
export interface ExpressLimitOptions {
  readonly windowMs: number;
  readonly limit?: unknown;
  readonly skipFailedRequests?: boolean;
  readonly skipSuccessfulRequests?: boolean;
}

/** A client's hit count and reset time, as express-rate-limit expects them. */
export interface RateLimitInfo {
  totalHits: number;
  resetTime: Date | undefined;
}

/**
 * A store for `rateLimit({ store })` of express-rate-limit.
 *
 * @example
 * ```ts
 * const store = new RateLimitStore({ cache, prefix: "rl:api:" });
 * app.use(rateLimit({ windowMs: 60_000, limit: 100, store }));
 * ```
 */
export class RateLimitStore {
  /** Tells express-rate-limit that the counters are shared between processes. */
  readonly localKeys = false;
  readonly #cache: Cache;
  readonly #givenPrefix: string | undefined;
  readonly #report = failureReporter("A rate limiter cannot take a request back");
  #prefix: string;
  #counters: Counters;
  /** The window and limit of the limiter that has called `init`. */
  #rule: string | undefined;
  #refusal: CacheError | undefined;
  #windowMs = 60_000;
  #limit = NO_LIMIT;

  /** @throws {CacheError} ERR_INVALID_OPTION */
  constructor({ cache, prefix, ...others }: RateLimitStoreOptions) {
    refuseOptions("RateLimitStore", others);
    this.#cache = cache;
    this.#givenPrefix = prefix;
    this.#prefix = prefix ?? EXPRESS_PREFIX;
    this.#counters = new Counters(cache.view(this.#prefix));
  }

  get prefix(): string {
    return this.#prefix;
  }

  /** @throws {CacheError} ERR_INVALID_OPTION when a limiter with another window or limit has this store */
  init({ windowMs, limit, skipFailedRequests, skipSuccessfulRequests }: ExpressLimitOptions): void {
    const rule = ruleName(windowMs, limit);
    this.#rule ??= rule;
    if (this.#rule !== rule) {
      const message = "Cannot use one RateLimitStore for two rate limiters: create one for each";
      this.#refusal = new CacheError("ERR_INVALID_OPTION", message);
      rethrowingReporter(this.#cache)(this.#refusal);
    }
    const mayFall = skipFailedRequests || skipSuccessfulRequests;
    // express-slow-down passes a limit of 0, and computes its delay from the exact count.
    this.#limit = typeof limit === "number" && limit > 0 && !mayFall ? limit : NO_LIMIT;
    this.#windowMs = windowMs;
    this.#prefix = this.#givenPrefix ?? `${EXPRESS_PREFIX}${rule}:`;
    this.#counters = new Counters(this.#cache.view(this.#prefix));
  }

  async get(key: string): Promise<RateLimitInfo | undefined> {
    const window = await this.#counters.read(key);
    return window && infoOf(window);
  }

  async increment(key: string): Promise<RateLimitInfo> {
    // express-rate-limit 8 only logs an error of `init`.
    if (this.#refusal !== undefined) throw this.#refusal;
    return infoOf(await this.#counters.hit(key, { limit: this.#limit, windowMs: this.#windowMs }));
  }

  /** Subtracts one call from the client's count. Never rejects: express-rate-limit 7 would not catch that. */
  async decrement(key: string): Promise<void> {
    await this.#counters.refund(key, this.#windowMs).catch(this.#report);
  }

  async resetKey(key: string): Promise<void> {
    await this.#counters.delete(key);
  }

  async resetAll(): Promise<void> {
    await new LibraryStore(this.#cache, this.prefix).clear();
    this.#counters.forgetFloods();
  }
}

/** Names a limiter by its window and limit. The final 0 is part of the stored keys' format. */
function ruleName(windowMs: unknown, limit: unknown): string {
  return [windowMs, limit, 0].map((one) => (typeof one === "function" ? "dynamic" : one)).join(":");
}

function infoOf({ count, endsAt }: Window): RateLimitInfo {
  return { totalHits: count, resetTime: endsAt === 0 ? undefined : new Date(endsAt) };
}

export interface FastifyStoreOptions {
  /**
   * Key prefix. Each application that shares a cluster needs its own. Use this instead of the `nameSpace`
   * option of @fastify/rate-limit, which has no effect on a custom store.
   * @default "fastify-rate-limit-", followed by the limiter's window and limit
   */
  readonly prefix?: string | undefined;
}

/** The options that @fastify/rate-limit passes to a store: global, or for one route. */
export interface FastifyLimitOptions {
  readonly nameSpace?: string | undefined;
  readonly timeWindow?: unknown;
  readonly max?: unknown;
  readonly ban?: number | undefined;
  readonly continueExceeding?: boolean | undefined;
  readonly exponentialBackoff?: boolean | undefined;
  readonly routeInfo?: { readonly method?: unknown; readonly url?: string | undefined } | undefined;
}

type CountCallback = (error: Error | null, result?: { current: number; ttl: number }) => void;

/**
 * The class that @fastify/rate-limit takes as its `store`.
 *
 * @example
 * ```ts
 * const store = fastifyStore(cache, { prefix: "rl:shop:" });
 * await app.register(rateLimit, { max: 100, timeWindow: "1 minute", store });
 * ```
 */
export function fastifyStore(
  cache: Cache,
  { prefix, ...others }: FastifyStoreOptions = {},
): new (
  options: FastifyLimitOptions,
) => FastifyStore {
  refuseOptions("fastifyStore", others);
  return class extends FastifyStore {
    constructor(options: FastifyLimitOptions) {
      const { nameSpace, timeWindow, max } = options;
      super(cache, options, prefix ?? nameSpace ?? `${FASTIFY_PREFIX}${ruleName(timeWindow, max)}:`);
    }
  };
}

class FastifyStore {
  readonly #cache: Cache;
  readonly #counters: Counters;
  readonly #options: FastifyLimitOptions;
  readonly #prefix: string;

  constructor(cache: Cache, options: FastifyLimitOptions, prefix: string) {
    this.#cache = cache;
    this.#counters = new Counters(cache);
    this.#options = options;
    this.#prefix = prefix;
  }

  /** Counts one call. @fastify/rate-limit 10 passes the last two arguments, though its types omit them. */
  incr(key: string, done: CountCallback, timeWindow = 60_000, max = 1000): void {
    this.#count(this.#prefix + key, timeWindow, max).then((result) => done(null, result), done);
  }

  /** Reports the current count without incrementing it. */
  read(key: string, done: CountCallback): void {
    report(this.#counters.read(this.#prefix + key), done);
  }

  /** Subtracts one call from the client's count. Used by @fastify/rate-limit's `refund: true` option. */
  decr(key: string, done: CountCallback, timeWindow: number): void {
    report(this.#counters.refund(this.#prefix + key, timeWindow), done);
  }

  /** Returns one route's store. `route` is an `object`, as @fastify/rate-limit declares the wrong type. */
  child(route: object): FastifyStore {
    const options: FastifyLimitOptions = route;
    const { method, url } = options.routeInfo ?? {};
    // The limiters of `fastify.rateLimit(options)` and `createRateLimit(options)` have no route.
    const name =
      url === undefined ? `${ruleName(options.timeWindow, options.max)}:` : `${String(method)}${url}-`;
    return new FastifyStore(this.#cache, options, this.#prefix + name);
  }

  async #count(key: string, timeWindow: number, max: number): Promise<{ current: number; ttl: number }> {
    const { ban = 0, continueExceeding, exponentialBackoff } = this.#options;
    const limit = continueExceeding || exponentialBackoff ? NO_LIMIT : max + Math.max(0, ban);
    const window = await this.#counters.hit(key, { limit, windowMs: timeWindow });
    const ttl = this.#penaltyMs(window.count - max, timeWindow);
    if (ttl > 0) await this.#counters.extend(key, ttl);
    return { current: window.count, ttl: ttl || msLeft(window) };
  }

  /** Returns how many ms to block a client that is `beyond` calls over the limit; 0 means no extra block. */
  #penaltyMs(beyond: number, timeWindow: number): number {
    if (beyond <= 0) return 0;
    if (this.#options.continueExceeding) return timeWindow;
    return this.#options.exponentialBackoff ? Math.min(timeWindow * 2 ** (beyond - 1), PENALTY_MS_MAX) : 0;
  }
}

function report(result: Promise<Window | undefined>, done: CountCallback): void {
  result.then(
    (window) => done(null, { current: window?.count ?? 0, ttl: window ? msLeft(window) : 0 }),
    done,
  );
}

/** The longest time that a client is blocked by exponential backoff: one year. */
const PENALTY_MS_MAX = 365 * 24 * 3_600_000;

/** The parts of rate-limiter-flexible that this adapter uses. */
export interface FlexibleLibrary<Options, Limiter> {
  readonly RateLimiterRedis: new (options: Options) => Limiter;
  readonly RateLimiterRes: new (
    remainingPoints: number,
    msBeforeNext: number,
    consumedPoints: number,
    isFirstInDuration: boolean,
  ) => object;
}

/** The base class of rate-limiter-flexible's stores. */
type StoreBase = new (
  options: object,
) => { readonly points: number; readonly duration: number; keyPrefix: string };

/**
 * Returns a rate-limiter-flexible limiter class that counts in Ringhold. The class takes the same options as
 * `RateLimiterRedis`, with a Ringhold cache as `storeClient`.
 *
 * @example
 * ```ts
 * import * as flexible from "rate-limiter-flexible";
 * const RateLimiterRinghold = flexibleLimiter(flexible);
 * const login = new RateLimiterRinghold({ storeClient: cache, keyPrefix: "login", points: 5, duration: 1 });
 * ```
 */
export function flexibleLimiter<Options extends { readonly storeClient: unknown }, Limiter>(
  library: FlexibleLibrary<Options, Limiter>,
): new (
  options: Options,
) => Limiter {
  // rate-limiter-flexible does not export its stores' base class, so get the class from a subclass.
  const Store = Object.getPrototypeOf(library.RateLimiterRedis) as StoreBase;
  class RateLimiterRinghold extends Store {
    readonly #counters: Counters;

    constructor(options: Options) {
      super(options);
      this.#counters = new Counters(options.storeClient as Cache);
      if (!("keyPrefix" in options) || options.keyPrefix === undefined)
        this.keyPrefix = FLEXIBLE_PREFIX + ruleName(this.duration * 1000, this.points);
    }

    _getRateLimiterRes(_key: string, changed: number | string, window: Window): object {
      const remaining = Math.max(0, this.points - window.count);
      const ms = window.endsAt === 0 ? -1 : msLeft(window);
      return new library.RateLimiterRes(remaining, ms, window.count, window.count === Number(changed));
    }

    _upsert(key: string, points: number | string, windowMs: number, isForced: boolean): Promise<Window> {
      if (isForced) return this.#counters.set(key, { count: Number(points), windowMs });
      return this.#counters.add(key, { by: Number(points), windowMs });
    }

    async _get(key: string): Promise<Window | null> {
      return (await this.#counters.read(key)) ?? null;
    }

    _delete(key: string): Promise<boolean> {
      return this.#counters.delete(key);
    }
  }
  return RateLimiterRinghold as unknown as new (
    options: Options,
  ) => Limiter;
}
