// Fixed-window counters for the rate limiters. A window starts with its first call and ends when its entry
// expires. Counters are evicted last, because an eviction would lift a limit.

import type { Cache } from "../../index.ts";
import { rethrowingReporter } from "./failure-reporter.ts";
import { FloodGuard, type Window } from "./flood-guard.ts";
import { nameOf } from "./long-key-hashing.ts";
import { boundedTtl } from "./ttl.ts";

/** The libraries that call `hit` and `refund` expect a window of 0 ms to end at once. */
const WINDOW_MS_MIN = 1;

/** A rate limit key. It may be a number, because applications often use a numeric user ID. */
type Key = string | number;

/** Counters for any key. For `add` and `set`, a window of 0 ms never ends, and errors are reported. */
export class Counters {
  readonly #cache: Cache;
  readonly #floods = new FloodGuard();
  readonly #fail: (error: unknown) => never;

  constructor(cache: Cache) {
    this.#cache = cache;
    this.#fail = rethrowingReporter(cache);
  }

  /** Counts one call. Far above `limit`, the count may lack other processes' calls of the last second. */
  hit(key: Key, { limit, windowMs }: { readonly limit: number; readonly windowMs: number }): Promise<Window> {
    return this.#floods.count(String(key), limit, (by) =>
      this.add(key, { by, windowMs: Math.max(WINDOW_MS_MIN, windowMs) }),
    );
  }

  /** Makes the next calls ask the cluster, after the counters were deleted there. */
  forgetFloods(): void {
    this.#floods.clear();
  }

  /** Increments the counter, and starts a new window if none is active. */
  async add(key: Key, { by, windowMs }: { readonly by: number; readonly windowMs: number }): Promise<Window> {
    const name = this.#nameOf(key);
    const { value, expiresAt = 0 } = await this.#cache
      .increment(name, by, { ttl: ttlOf(windowMs), evictLast: true, withExpiry: true })
      .catch(this.#fail);
    return { count: value, endsAt: expiresAt };
  }

  /** Starts a new window with this count. */
  async set(
    key: Key,
    { count, windowMs }: { readonly count: number; readonly windowMs: number },
  ): Promise<Window> {
    await this.#cache
      .set(this.#nameOf(key), count, { ttl: ttlOf(windowMs), evictLast: true })
      .catch(this.#fail);
    return { count, endsAt: newEnd(windowMs) };
  }

  /** Returns the current window, if any. Skips the in-process near cache: other processes increment too. */
  async read(key: Key): Promise<Window | undefined> {
    const entry = await this.#cache.getEntry<number>(this.#nameOf(key), { near: false });
    if (entry === undefined) return undefined;
    const window = { count: entry.value, endsAt: entry.expiresAt ?? 0 };
    return { ...window, count: window.count + this.#floods.unsentIn(String(key), window) };
  }

  /** Decrements the counter by one. Does nothing if no window is active or the count is 0. */
  async refund(key: Key, windowMs: number): Promise<Window | undefined> {
    if (this.#floods.maybeRefund(String(key))) return this.read(key);
    this.#floods.forget(String(key));
    const window = await this.read(key);
    if (window === undefined || window.count <= 0) return window;
    const name = this.#nameOf(key);
    const options = { ttl: ttlOf(Math.max(WINDOW_MS_MIN, windowMs)), evictLast: true };
    const count = await this.#cache.increment(name, -1, options);
    // Undo a decrement below 0. The window ended, or another refund ran, after the count was read.
    if (count < 0) await this.#cache.increment(name, 1, options);
    return { ...window, count: Math.max(0, count) };
  }

  /** Makes the current window end `windowMs` from now. */
  async extend(key: Key, windowMs: number): Promise<void> {
    await this.#cache.touch(this.#nameOf(key), ttlOf(windowMs));
  }

  delete(key: Key): Promise<boolean> {
    return this.#cache.delete(this.#nameOf(key)).finally(() => this.#floods.forget(String(key)));
  }

  #nameOf(key: Key): string {
    return nameOf(this.#cache, String(key));
  }
}

/** Returns the milliseconds left in a window. */
export function msLeft({ endsAt }: Window): number {
  return Math.max(0, endsAt - Date.now());
}

function ttlOf(windowMs: number): number {
  // Libraries pass on a number that was configured as text, which Redis takes.
  return windowMs > 0 ? boundedTtl(Number(windowMs)) : Number.POSITIVE_INFINITY;
}

function newEnd(windowMs: number): number {
  return windowMs > 0 ? Date.now() + ttlOf(windowMs) : 0;
}
