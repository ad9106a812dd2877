// The stampede benchmark's application (`bench/compare/stampede.ts`), built on bentocache with an in-memory
// layer in front of Redis.

import { BentoCache, bentostore } from "bentocache";
import { memoryDriver } from "bentocache/drivers/memory";
import { redisDriver } from "bentocache/drivers/redis";
import { runCaller } from "../../.tools/bench/compare/stampede/caller.js";

await runCaller(async ({ addresses, ttlMs: ttl, staleMs: grace }) => {
  const [host, port] = addresses[0].split(":");
  const store = bentostore()
    .useL1Layer(memoryDriver({ maxItems: 100_000 }))
    .useL2Layer(redisDriver({ connection: { host, port: Number(port) } }));
  const bento = new BentoCache({ default: "all", stores: { all: store } });
  return {
    read: (key, factory) => bento.getOrSet({ key, factory, ttl, grace }),
    close: () => bento.disconnectAll(),
  };
});
