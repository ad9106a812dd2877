// Computes a session's TTL, and whether it is worth renewing. Session libraries ask for that after every
// request, and a renewal is a Paxos round. But each request begins with a read, which tells when the session
// expires. A renewal adds a margin, so that skipping later ones does not end a session before its cookie.

import type { SessionData } from "express-session";
import { invalidOption } from "../../base/errors.ts";
import { parseDurationMs } from "../../base/text/units.ts";
import type { Ttl } from "../../index.ts";
import { libraryTtl, SECONDS } from "./ttl.ts";

const HOUR_SECONDS = 3_600;
const DAY_SECONDS = 86_400;
/** Outlasts any cookie. The cache would refuse the TTL of `maxAge: Date.now() + x` as a timestamp. */
const COOKIE_MS_MAX = 3_650 * DAY_SECONDS * SECONDS;
const DEFAULT_SHARE = 0.01;
const DEFAULT_MS_MAX = 60_000;
/** Limits `touchAfter`: with an interval above its lifetime, a session in use would expire. */
const SHARE_MAX = 0.5;

interface LifetimeOptions {
  readonly ttl?: Ttl | ((session: SessionData) => number) | undefined;
  readonly touchAfter?: Ttl | undefined;
  readonly disableTouch?: boolean | undefined;
  readonly disableTTL?: boolean | undefined;
}

export class SessionLifetimes {
  readonly #ttl: number | ((session: SessionData) => number);
  readonly #intervalMs: number;
  readonly #share: number;
  readonly #isRenewed: boolean;

  /** @throws {CacheError} ERR_INVALID_OPTION */
  constructor({ ttl, touchAfter, disableTouch, disableTTL }: LifetimeOptions) {
    this.#ttl = typeof ttl === "function" ? ttl : resolveTtl(ttl);
    if (disableTTL) this.#ttl = () => Number.POSITIVE_INFINITY;
    this.#isRenewed = !(disableTouch || disableTTL);
    this.#intervalMs = toMs(touchAfter ?? DEFAULT_MS_MAX);
    this.#share = touchAfter === undefined ? DEFAULT_SHARE : SHARE_MAX;
    if (!(this.#intervalMs >= 0))
      throw invalidOption("touchAfter", 'milliseconds, or a text such as "1m"', touchAfter);
  }

  /** Returns the time until the cookie expires (0 if it has), or the default TTL if it has no expiry date. */
  ttlOf(session: SessionData, cookie = session.cookie): number {
    if (typeof this.#ttl === "function") return this.#ttl(session) * SECONDS;
    // In express-session, `false` makes a cookie last until the browser closes.
    const expires = (cookie?.expires ?? false) as Date | false;
    if (expires === false) return this.#ttl;
    return Math.min(COOKIE_MS_MAX, Math.max(0, new Date(expires).getTime() - Date.now()));
  }

  /** Returns how many milliseconds a renewal adds to this TTL. */
  marginOf(ttlMs: number): number {
    return Math.min(this.#intervalMs, DEFAULT_MS_MAX, Math.ceil(DEFAULT_SHARE * ttlMs));
  }

  /** Returns whether an entry needs this TTL and its margin: not if that adds little. */
  isRenewalDue(ttlMs: number, expiresAt = Number.POSITIVE_INFINITY): boolean {
    const addedMs = Date.now() + ttlMs + this.marginOf(ttlMs) - expiresAt;
    return this.#isRenewed && !(addedMs >= 0 && addedMs < Math.min(this.#intervalMs, this.#share * ttlMs));
  }
}

function resolveTtl(ttl: Ttl | undefined): number {
  // In connect-redis, a number is seconds. Sessions of 86400 ms would log everybody out after a minute.
  if (
    typeof ttl === "number" &&
    ttl < Number.MAX_SAFE_INTEGER &&
    (ttl % SECONDS > 0 || (ttl % HOUR_SECONDS === 0 && ttl % 60_000 > 0))
  )
    throw invalidOption("ttl", `text with a unit, such as "${ttl}s" or "${ttl}ms"`, ttl);
  const ttlMs = toMs((typeof ttl === "string" ? libraryTtl(ttl, SECONDS) : ttl) || DAY_SECONDS * SECONDS);
  if (!(ttlMs > 0)) throw invalidOption("ttl", 'a duration such as "12h"', ttl);
  return ttlMs;
}

/** Returns NaN for text that is no duration. */
function toMs(duration: Ttl): number {
  return typeof duration === "number" ? duration : (parseDurationMs(String(duration)) ?? Number.NaN);
}
