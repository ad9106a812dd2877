// Clamps the TTLs of other libraries to the range that the cluster accepts.

/** The cluster's longest ttl, 8,900 years. */
const TTL_MS_MAX = 2 ** 48;

/** Shortens a finite ttl to the longest one: programs write `Number.MAX_SAFE_INTEGER` for "never". */
export function boundedTtl(ttlMs: number): number {
  return Number.isFinite(ttlMs) ? Math.min(ttlMs, TTL_MS_MAX) : ttlMs;
}
