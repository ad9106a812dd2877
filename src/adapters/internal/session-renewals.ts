// Decides whether a session's TTL is worth renewing. Session libraries ask for that after every request, and
// a renewal is a Paxos round. But each request begins with a read, which tells when the session expires.
// A renewal adds a margin, so that the session does not end before its cookie when later ones are skipped.

import { LRUCache } from "lru-cache";
import { invalidOption } from "../../base/errors.ts";
import { parseDurationMs } from "../../base/text/units.ts";
import type { Ttl } from "../../index.ts";

/** An expiry is needed only during its request. A session that was pushed out meanwhile is renewed. */
const SESSIONS_MAX = 4_096;
const DEFAULT_SHARE = 0.01;
const DEFAULT_MS_MAX = 60_000;
/** Limits `touchAfter`: with an interval above its lifetime, a session in use would expire. */
const SHARE_MAX = 0.5;

/** Remembers when the sessions that were just read expire. */
export class SessionRenewals {
  readonly #expiries = new LRUCache<string, number>({ max: SESSIONS_MAX });
  readonly #intervalMs: number;
  readonly #share: number;

  /** @throws {CacheError} ERR_INVALID_OPTION */
  constructor(touchAfter: Ttl | undefined) {
    this.#intervalMs = toMs(touchAfter ?? DEFAULT_MS_MAX);
    this.#share = touchAfter === undefined ? DEFAULT_SHARE : SHARE_MAX;
    if (!(this.#intervalMs >= 0))
      throw invalidOption("touchAfter", 'milliseconds, or a text such as "1m"', touchAfter);
  }

  noteExpiry(id: string, expiresAt: number | undefined): void {
    this.#expiries.set(id, expiresAt);
  }

  forget(id: string): void {
    this.#expiries.delete(id);
  }

  /** Returns how many milliseconds a renewal adds to this TTL. */
  marginOf(ttlMs: number): number {
    return Math.min(this.#intervalMs, DEFAULT_MS_MAX, Math.ceil(DEFAULT_SHARE * ttlMs));
  }

  /** Returns whether the caller must set this TTL and its margin: not if that is known to add little. */
  maybeBegin(id: string, ttlMs: number): boolean {
    const addedMs =
      Date.now() + ttlMs + this.marginOf(ttlMs) - (this.#expiries.peek(id) ?? Number.POSITIVE_INFINITY);
    if (addedMs >= 0 && addedMs < Math.min(this.#intervalMs, this.#share * ttlMs)) return false;
    this.forget(id);
    return true;
  }
}

/** Returns NaN for text that is no duration. */
export function toMs(duration: Ttl): number {
  return typeof duration === "number" ? duration : (parseDurationMs(String(duration)) ?? Number.NaN);
}
