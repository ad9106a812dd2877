// What `ringhold`, `ringhold/client` and `ringhold/next` export in the edge runtime of Next.js, which has no
// sockets (export condition `edge-light`). Next.js bundles the cache handlers' files into middleware and edge
// routes, so they must load there. `next start` then gives edge code the page cache of its Node.js process.

import { CacheError } from "./base/errors.ts";
import { TRACED_CALLS, TRACED_COLLECTION_CALLS } from "./base/traced-calls.ts";

/** The calls that return no promise, and therefore throw. */
const SYNCHRONOUS_CALLS = ["keys", "watch", "subscribe", "election", "stats", "locate", "topology"];

export { CacheError, connect as createCache, nothing as loaded, unsupported as startNode };

/** Returns a cache whose calls reject. Rejecting here would fail each module that awaits its cache. */
export async function connect(): Promise<object> {
  const collections = Object.entries(TRACED_COLLECTION_CALLS);
  const cache: object = {
    ...methods(TRACED_CALLS, unsupported),
    ...methods(SYNCHRONOUS_CALLS, refuse),
    ...Object.fromEntries(collections.map(([name, calls]) => [name, () => methods(calls, unsupported)])),
    view: () => cache,
    namespace: () => cache,
    close: nothing,
    [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]: nothing,
  };
  return cache;
}

/** Stores nothing. Next.js also passes each revalidation to the page cache, which records it for both. */
export function componentCacheHandler(): object {
  return {
    get: nothing,
    set: nothing,
    refreshTags: nothing,
    getExpiration: async () => 0,
    updateTags: nothing,
    expireTags: nothing,
  };
}

export function pageCacheHandler(): new () => object {
  return class {
    readonly get = nothing;
    readonly set = nothing;
    readonly revalidateTag = unsupported;
    readonly resetRequestCache = nothing;
  };
}

function methods(names: readonly string[], method: () => unknown): object {
  return Object.fromEntries(names.map((name) => [name, method]));
}

async function nothing(): Promise<undefined> {}

async function unsupported(): Promise<never> {
  refuse();
}

function refuse(): never {
  const message =
    'Cannot use Ringhold in the edge runtime: give this route or middleware the runtime "nodejs"';
  throw new CacheError("ERR_UNSUPPORTED", message, { applied: "no" });
}
