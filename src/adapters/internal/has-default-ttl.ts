// Reads the default TTL of a cache that the application may have wrapped in a proxy.

import { DEFAULT_TTL_MS, GET_DEFAULT_TTL_MS } from "../../base/default-ttl.ts";

/** Whether entries are known to expire that are stored in `cache` without a `ttl`. */
export async function hasDefaultTtl(cache: object): Promise<boolean> {
  const ttlMs =
    (await numberFrom(() => Reflect.get(cache, DEFAULT_TTL_MS))) ??
    (await numberFrom(() => (cache as { [GET_DEFAULT_TTL_MS]?: () => unknown })[GET_DEFAULT_TTL_MS]?.()));
  return ttlMs !== undefined && ttlMs > 0;
}

async function numberFrom(read: () => unknown): Promise<number | undefined> {
  try {
    const value = await read();
    return typeof value === "number" ? value : undefined;
  } catch {
    // A proxy may refuse all but the public names.
    return undefined;
  }
}
