// The calls that are traced, on the diagnostics channel and by the OpenTelemetry adapter. Calls without a
// bounded duration are left out: `keys`, `watch`, `subscribe` and elections.

/** Methods of `Cache`. */
export const TRACED_CALLS = [
  ...(["get", "getEntry", "getMany", "getOrSet", "getOrSetMany", "has", "size", "take"] as const),
  ...(["set", "setMany", "touch", "increment", "delete", "deleteMany", "clear", "invalidateTags"] as const),
  ...(["rateLimit", "transaction", "lock", "publish", "ping"] as const),
];

/** Methods of collections, by the method of `Cache` that returns the collection. Named like `hash.get`. */
export const TRACED_COLLECTION_CALLS = {
  hash: ["get", "getAll", "set", "delete", "increment", "size"],
  setOf: ["add", "delete", "has", "members", "size"],
  sortedSet: ["add", "delete", "score", "increment", "rank", "range", "rangeByScore", "size"],
} as const;

export const ON_HIT: unique symbol = Symbol.for("ringhold.onHit");

/** The result of `getOrSet` does not show a hit, so a tracer attaches a callback to the loader. */
export interface TracedLoader {
  readonly [ON_HIT]?: () => void;
}
