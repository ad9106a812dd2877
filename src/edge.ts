// What `ringhold`, `ringhold/client` and `ringhold/next` export in the edge runtime of Next.js, which has no
// sockets (export condition `edge-light`). Next.js bundles the cache handlers' files into middleware and edge
// routes, so they must load there. `next start` then gives edge code the page cache of its Node.js process.

import { CacheError } from "./base/errors.ts";
import { TRACED_CALLS } from "./base/traced-calls.ts";

export { CacheError, connect as createCache, nothing as loaded, unsupported as startNode };

/** Returns a cache whose calls reject. Rejecting here would fail each module that awaits its cache. */
export async function connect(): Promise<object> {
  const calls = Object.fromEntries(TRACED_CALLS.map((name) => [name, unsupported]));
  const cache: object = { ...calls, view: () => cache, close: nothing };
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

async function nothing(): Promise<undefined> {}

async function unsupported(): Promise<never> {
  const message =
    'Cannot use Ringhold in the edge runtime: give this route or middleware the runtime "nodejs"';
  throw new CacheError("ERR_UNSUPPORTED", message, { applied: "no" });
}
