// Tests numbered databases and long keys alongside nodes, clients and imports of release 0.2.0, which
// supports neither.
// @module-tag soak

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test, vi } from "vitest";
import * as present from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { listed } from "../../support/listed.ts";
import { run } from "../../support/programs.ts";
import { RawRedis } from "../../support/raw-redis.ts";
import { scanAll, send } from "../../support/redis-words.ts";
import { ringhold } from "../../support/run-command.ts";
import { commandOf, releasedPackage } from "./released.ts";

const LONG = "k".repeat(2_000);
const OK = "+OK\r\n";
const WAITS = /^-ERR Cannot use numbered databases or long keys: node-3 must be upgraded first/;

test("databases wait for the last node of 0.2.0, and its clients neither see nor clear them", async () => {
  const released = await releasedPackage("0.2.0");
  const old: typeof present = await import(pathToFileURL(join(released, "dist", "src", "index.js")).href);
  const cluster = await LocalCluster.start({
    stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-upgrade-")),
    ...{ nodes: 3, basePort: 0, redisBasePort: 0, command: commandOf(ROOT) },
    nodeArguments: ["--memory", "64mb", "--write", "all"],
  });
  onTestFinished(() => cluster.destroy());
  const replace = async (folder: string): Promise<void> => {
    await cluster.restart("node-3", { command: commandOf(folder) });
    await cluster.untilSafe({ timeoutMs: 180_000 });
  };
  const dial = async (index: number): Promise<RawRedis> => {
    const redis = await RawRedis.open(cluster.nodes()[index]!.redisAddress!);
    onTestFinished(() => redis.close());
    return redis;
  };
  const open = async (build: typeof present): Promise<present.Cache> => {
    const cache = await build.connect(cluster.url(), { timeout: 60_000 });
    onTestFinished(() => cache.close());
    return cache;
  };
  await cluster.untilSafe();
  const [zero, one] = [await dial(0), await dial(0)];
  expect(await send(zero, ["mset", "a", "0", LONG, "0"])).toBe(OK);
  expect(await send(one, ["select", "1"], ["mset", "a", "1", LONG, "1"])).toBe(OK + OK);

  // Downgrade one node to 0.2.0. The entries are copied to it, but must now be inaccessible.
  await replace(released);
  for (const words of [["get", "a"], ["set", "a", "2"], ["flushdb"], ["keys", "*"], ["select", "1"]])
    expect(await send(one, words)).toMatch(WAITS);
  expect(await send(zero, ["set", LONG, "2"])).toMatch(WAITS);
  expect((await cluster.status("node-1")).lacking).toMatchObject({ databases: ["node-3"] });
  expect(await listed((await open(present)).keys())).toEqual(["a"]);
  const server = ["--server", cluster.url(), "--timeout", "60s"];
  const exported = await ringhold(["snapshot", "export", "-", ...server]);
  expect(exported.stderr).toContain("4 entries written");
  const imported = await ringhold(["snapshot", "import", "-", ...server], { stdin: exported.stdout });
  // The SDK refuses to send the request to the old node, and an upgraded node refuses to run it.
  expect(imported.stderr).toMatch(/Node \S+ runs an older version|node-3 must be upgraded first/);
  await expect(
    run(process.execPath, [commandOf(released), "snapshot", "import", "-", ...server], exported.stdout),
  ).rejects.toMatchObject({ stdout: expect.stringMatching(/^1 entries stored.* 3 lines left out/) });

  await replace(ROOT);
  const oldCache = await open(old);
  expect(await oldCache.get("a")).toBe("0");
  // The client of 0.2.0 may list a key twice, also on a cluster of its own release.
  expect(new Set(await listed(oldCache.keys()))).toEqual(new Set(["a"]));
  await oldCache.clear();
  expect(await oldCache.size()).toBe(0);
  const upgraded = await dial(2);
  await vi.waitFor(async () => expect(await upgraded.ask("select 1")).toBe(OK));
  expect(await scanAll(upgraded)).toEqual(["a", LONG]);
  expect(await send(one, ["mget", "a", LONG])).toBe("*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
});
