// Converts the TTLs of other libraries to those that the cluster accepts.

import type { Ttl } from "../../index.ts";

/** The longest TTL that the cluster accepts, about 8,900 years. */
const TTL_MS_MAX = 2 ** 48;

export const MILLISECONDS = 1;
export const SECONDS = 1000;

/** Caps a finite TTL at the cluster's maximum: programs often pass `Number.MAX_SAFE_INTEGER` for "never". */
export function boundedTtl(ttlMs: number): number {
  return Number.isFinite(ttlMs) ? Math.min(ttlMs, TTL_MS_MAX) : ttlMs;
}

/**
 * Converts a TTL that a library would send to Redis, which also takes a number as text, as it comes from an
 * environment variable. An empty or zero TTL is none. Other text is left for the cache to parse or refuse.
 */
export function libraryTtl(given: Ttl | null | undefined, unitMs: number): Ttl | undefined {
  const count = Number(given);
  return typeof given === "string" && Number.isNaN(count) ? given : boundedTtl(count * unitMs) || undefined;
}
