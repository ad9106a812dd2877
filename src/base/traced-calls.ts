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
  sortedSet: ["add", "delete", "trim", "score", "increment", "rank", "range", "rangeByScore", "size"],
} as const;

/** Methods whose result is `undefined` for a miss. */
export const LOOKUPS: readonly string[] = ["get", "getEntry", "take"];
/** Methods whose result does not show a hit, and whose second argument is a loader. */
export const LOADING_CALLS: readonly string[] = ["getOrSet", "getOrSetMany"];

export const ON_HIT: unique symbol = Symbol.for("ringhold.onHit");

/** A loader to which a tracer has attached a callback. A list is a hit if all its keys are. */
export interface TracedLoader {
  readonly [ON_HIT]?: () => void;
}

/** Returns a loader through which the call reports a hit. The given one may serve other calls too. */
export function reportingHit(load: unknown, onHit: () => void): unknown {
  if (typeof load !== "function") return load;
  const tellAll = (): void => {
    onHit();
    (load as TracedLoader)[ON_HIT]?.();
  };
  return Object.assign((...given: unknown[]): unknown => load(...given), { [ON_HIT]: tellAll });
}
