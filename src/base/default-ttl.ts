// Lets an adapter see the default TTL of a cache or view, which the application may have wrapped in a proxy.

/**
 * Names a hidden data property of a cache, which is 0 for no TTL. Proxies pass that on unchanged. They wrap
 * methods, may call a getter on themselves, and often fail on a symbol.
 */
export const DEFAULT_TTL_MS = "ringhold.defaultTtlMs";

/** Whether entries are known to expire that are stored in `cache` without a `ttl`. */
export function hasDefaultTtl(cache: object): boolean {
  try {
    const ttlMs: unknown = Reflect.get(cache, DEFAULT_TTL_MS);
    return typeof ttlMs === "number" && ttlMs > 0;
  } catch {
    // A proxy may refuse all but the public names.
    return false;
  }
}
