// Every kind of write in mode `all`, on real nodes of which one is paused.
// @module-tag posix

import { Redis } from "ioredis6";
import { expect, onTestFinished, test } from "vitest";
import { withLocalSession } from "../../../cluster/local-session.ts";
import type { Cache } from "../../../src/index.ts";
import type { LocalCluster } from "../../../src/local/local-cluster.ts";

type Writes = Readonly<Record<string, (key: string) => Promise<unknown>>>;

function keyWrites(cache: Cache): Writes {
  return {
    set: (key) => cache.set(key, 1),
    increment: (key) => cache.increment(key),
    delete: (key) => cache.delete(key),
    field: (key) => cache.hash(key).set("field", 1),
    lock: (key) => cache.lock(key, { wait: 0 }),
    transaction: (key) => cache.transaction((tx) => tx.set(key, 1), { signal: AbortSignal.timeout(5_000) }),
  };
}

/** Runs the writes on the healthy cluster, and returns those that also succeed with the last node paused. */
async function acknowledgedInPause(cluster: LocalCluster, writes: Writes): Promise<string[]> {
  await cluster.untilSafe();
  for (const [name, write] of Object.entries(writes)) await write(`healthy ${name}`);
  const paused = cluster.nodes().at(-1)!.name;
  cluster.pause(paused);
  const results = await Promise.allSettled(Object.entries(writes).map(([name, write]) => write(name)));
  cluster.resume(paused);
  return Object.keys(writes).filter((_, index) => results[index]?.status === "fulfilled");
}

test('No write of a client with write: "all" is acknowledged while a replica is paused', () =>
  withLocalSession({ nodes: 3, client: { write: "all" } }, async ({ cluster, cache }) => {
    expect(await acknowledgedInPause(cluster, keyWrites(cache))).toEqual([]);
  }));

test("No write, removal or Redis command is acknowledged with --write all while a replica is paused", () =>
  withLocalSession(
    { nodes: 3, redisBasePort: 0, nodeArguments: ["--write", "all"] },
    async ({ cluster, cache }) => {
      const open = (): Redis => {
        const redis = new Redis(`redis://${cluster.nodes()[0]?.redisAddress}`, { enableReadyCheck: false });
        onTestFinished(() => redis.disconnect());
        return redis.on("error", () => {});
      };
      const writes: Writes = {
        ...keyWrites(cache),
        invalidateTags: (key) => cache.invalidateTags(key),
        clear: () => cache.clear(),
        SET: (key) => open().set(key, 1),
        MULTI: (key) => open().multi().incr(key).incr(`${key} 2`).exec(),
        FLUSHDB: () => open().flushdb(),
      };

      expect(await acknowledgedInPause(cluster, writes)).toEqual([]);
      expect(await open().wait(2, 0)).toBe(2);
    },
  ));
