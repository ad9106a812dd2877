// Lets an adapter see the default TTL of a cache or view, which the application may have wrapped in a proxy.
// No single property passes through every proxy, so a cache has two. Both give 0 for no TTL.

/** Names a hidden data property, for proxies that fail on a symbol or would count a method as a call. */
export const DEFAULT_TTL_MS = "ringhold.defaultTtlMs";

/** Names a method, for proxies that take every property for one. */
export const GET_DEFAULT_TTL_MS: unique symbol = Symbol.for("ringhold.defaultTtlMs");

/** Names a hidden data property with the client's `timeout`, for an adapter that queues calls. */
export const TIMEOUT_MS = "ringhold.timeoutMs";
