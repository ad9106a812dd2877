// Adapts a cache client for the load generator. Bulk calls only fill the cache before a run and verify it
// afterwards. They are not measured, so they get a long timeout that a slow machine will not exceed.

import type { LoadTarget } from "../src/benchmarks/load/client-interface.ts";
import type { Cache } from "../src/index.ts";

const UNMEASURED = { timeout: 60_000 };

/** Returns a target whose single calls keep the cache's timeout, and whose bulk calls get a minute. */
export function loadTarget(cache: Cache): LoadTarget {
  return {
    get: (key) => cache.get(key),
    set: (key, value) => cache.set(key, value),
    delete: (key) => cache.delete(key),
    increment: (key) => cache.increment(key),
    getMany: (keys) => cache.getMany(keys, UNMEASURED),
    setMany: (entries) => cache.setMany(entries, UNMEASURED),
  };
}
