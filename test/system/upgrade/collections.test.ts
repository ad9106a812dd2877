// Tests collections alongside nodes, clients and snapshots of release 0.3.0, which knows no patches.
// @module-tag soak

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test, vi } from "vitest";
import { CollectionValue } from "../../../src/client/values/collection-value.ts";
import * as present from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { RawRedis } from "../../support/raw-redis.ts";
import { commandOf, releasedPackage } from "./released.ts";

const members = (length: number): present.ScoredMember[] =>
  Array.from({ length }, (_, score) => ({ member: `m${score}`, score }));

test("both releases change and read a sorted set at each step of an upgrade and a rollback", async () => {
  const released = await releasedPackage("0.3.0");
  const old: typeof present = await import(pathToFileURL(join(released, "dist", "src", "index.js")).href);
  const folder = mkdtempSync(join(tmpdir(), "ringhold-upgrade-"));
  const cluster = await LocalCluster.start({
    ...{ stateDirectory: folder, dataDirectory: join(folder, "data") },
    ...{ nodes: 3, basePort: 0, redisBasePort: 0, command: commandOf(released) },
    nodeArguments: ["--memory", "64mb", "--write", "all"],
  });
  onTestFinished(() => cluster.destroy());
  await cluster.untilSafe();
  const caches = await Promise.all(
    [old, present].map((build) => build.connect(cluster.url(), { timeout: 60_000 })),
  );
  for (const cache of caches) onTestFinished(() => cache.close());
  const ask = async (index: number, line: string): Promise<string> => {
    const redis = await RawRedis.open(cluster.nodes()[index]!.redisAddress!);
    return redis.ask(line).finally(() => redis.close());
  };
  let score = 0;
  const replace = async (name: string, build: string): Promise<void> => {
    await cluster.restart(name, { command: commandOf(build) });
    await cluster.untilSafe({ timeoutMs: 180_000 });
    for (const set of caches.map((cache) => cache.sortedSet("set"))) {
      expect(await set.increment("m0")).toBe(++score);
      expect([await set.score("m0"), await set.size()]).toEqual([score, 5_000]);
    }
    for (const index of [0, 1, 2]) {
      expect(await ask(index, "zadd set nx 0 m0")).toBe(":0\r\n");
      expect(await ask(index, "zscore set m0")).toContain(`\n${score}\r`);
    }
  };
  await caches[0]!.sortedSet("set").add(members(5_000));
  const full = caches[1]!.sortedSet("full");
  const entries = members(65_536).map(({ member, score }) => [member, score] as const);
  await caches[1]!.set("full", new CollectionValue("sortedSet", entries));

  await replace("node-1", ROOT);
  await replace("node-2", ROOT);
  await ask(0, "hset hash a 1");
  for (const line of ["rpush list a", "hexpire hash 60 fields 1 a"])
    expect(await ask(0, line)).toMatch(/^-ERR .*node-3/);
  await expect(full.add("more", 0)).rejects.toThrow("more than the 65536 allowed");

  await replace("node-3", ROOT);
  await vi.waitFor(async () => expect(await ask(0, "rpush list a")).toBe(":1\r\n"));
  expect(await full.add("more", 0)).toBe(1);

  await replace("node-3", released);
});
