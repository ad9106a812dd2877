// Lets an adapter see the default TTL of a cache or view. The symbol is registered, because an application
// can load the adapter and the cache from different copies of the package.

/** Names a method, which a proxy of the cache passes on like the public ones. It returns 0 for no TTL. */
export const DEFAULT_TTL_MS: unique symbol = Symbol.for("ringhold.defaultTtlMs");

/** Whether entries expire that are stored in `cache` without a `ttl`. */
export function hasDefaultTtl(cache: object): boolean {
  return Boolean((cache as { [DEFAULT_TTL_MS]?: () => number })[DEFAULT_TTL_MS]?.());
}
