// The caller process of the stampede benchmark that uses Ringhold as its cache.

import { connect } from "../../../src/index.ts";
import { type CallerTask, type Loaded, type Reader, runCaller } from "./caller.ts";

async function openReader({ way, addresses, ttlMs, staleMs }: CallerTask): Promise<Reader> {
  const isNear = way === "getOrSet, near";
  const cache = await connect(`ringhold://${addresses.join(",")}`, { near: isNear });
  const close = () => cache.close();
  if (way === "getOrSet" || isNear)
    return {
      close,
      read: (key, load) => cache.getOrSet(key, load, { ttl: ttlMs, staleFor: staleMs || undefined }),
    };
  return {
    close,
    async read(key, load) {
      const found = await cache.get<Loaded>(key);
      if (found !== undefined) return found;
      const loaded = await load();
      await cache.set(key, loaded, ttlMs);
      return loaded;
    },
  };
}

await runCaller(openReader);
