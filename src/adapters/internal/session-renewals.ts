// Decides whether a session's TTL is worth renewing. Session libraries ask for that after every request, and
// a renewal is a Paxos round. But each request begins with a read, which tells when the session expires.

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

  /** Returns whether the caller must set this TTL: always, unless it is known to add only a little. */
  maybeBegin(id: string, ttl: Ttl): boolean {
    const ttlMs = toMs(ttl);
    const addedMs = Date.now() + ttlMs - (this.#expiries.peek(id) ?? Number.POSITIVE_INFINITY);
    if (addedMs >= 0 && addedMs < Math.min(this.#intervalMs, this.#share * ttlMs)) return false;
    this.forget(id);
    return true;
  }
}

function toMs(duration: Ttl): number {
  return typeof duration === "number" ? duration : (parseDurationMs(String(duration)) ?? Number.NaN);
}
