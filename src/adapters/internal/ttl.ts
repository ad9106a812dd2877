// Clamps the TTLs of other libraries to the range that the cluster accepts.

/** The longest TTL that the cluster accepts, about 8,900 years. */
const TTL_MS_MAX = 2 ** 48;

/** Caps a finite TTL at the cluster's maximum: programs often pass `Number.MAX_SAFE_INTEGER` for "never". */
export function boundedTtl(ttlMs: number): number {
  return Number.isFinite(ttlMs) ? Math.min(ttlMs, TTL_MS_MAX) : ttlMs;
}
