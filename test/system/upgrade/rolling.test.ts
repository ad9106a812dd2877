// Tests a rolling upgrade from the previous release to the current code, and the rollback. As the manual
// says, one node is replaced at a time, once `/safez` is green. A node joins halfway. Old and new SDK clients
// and a Redis client run throughout. No call may fail, and no acknowledged write may be lost.

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { Callers } from "./callers.ts";
import { expectFeaturesToWork } from "./features.ts";
import { commandOf, PREVIOUS, releasedPackage } from "./released.ts";

test.for([
  ["upgrade from", true],
  ["rollback to", false],
] as const)(`a rolling %s ${PREVIOUS.version} fails no call and loses nothing`, async ([, isUpgrade]) => {
  const released = await releasedPackage(PREVIOUS);
  const [from, to] = isUpgrade ? [released, ROOT] : [ROOT, released];
  const cluster = await LocalCluster.start({
    stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-upgrade-")),
    ...{ nodes: 4, basePort: 0, redisBasePort: 0, command: commandOf(from) },
    nodeArguments: ["--redis-cluster", "--memory", "64mb", "--log-level", "info"],
  });
  onTestFinished(() => cluster.destroy());
  const callers = new Callers();
  onTestFinished(() => callers.kill());
  await cluster.untilSafe();
  const cache = await connect(cluster.url(), { timeout: 60_000 });
  onTestFinished(() => cache.close());
  await callers.start("old", released, cluster);
  await callers.start("new", ROOT, cluster);
  await callers.start("redis", undefined, cluster);
  const problems: string[] = [];
  const look = async (step: string, question: "report" | "end" = "report"): Promise<void> => {
    for (const [name, { calls, wrong, silenceMs }] of await callers.ask(question)) {
      console.log(`${step}: ${name} made ${calls} calls, waited at most ${Math.round(silenceMs)} ms`);
      problems.push(...wrong.map((what) => `${step}: ${name}: ${what}`));
    }
  };
  const replace = async (name: string, folder: string): Promise<void> => {
    await cluster.restart(name, { command: commandOf(folder) });
    await cluster.untilSafe({ timeoutMs: 180_000 });
    await look(`${name} is of the ${folder === released ? "released" : "present"} build`);
  };
  const outdatedAt = async (name: string) => Object.values((await cluster.status(name)).lacking).flat();
  const first = ["node-1", "node-2"];
  const last = ["node-3", "node-4"];
  const rateLimit = async () =>
    (await cache.rateLimit("bucket", { limit: 1, per: "1d", burst: 9 })).remaining;

  expect(await rateLimit()).toBe(8);
  await expectFeaturesToWork(cache);
  for (const name of first) await replace(name, to);
  // The joiner is of the present build. Among such nodes alone, it would join in steps.
  const joiner = await cluster.add();
  if (!isUpgrade) last.push(joiner.name);
  await cluster.untilSafe({ timeoutMs: 180_000 });
  await look("a node has joined");
  expect(await outdatedAt(isUpgrade ? "node-1" : "node-3")).toEqual(isUpgrade ? last : first);
  expect(await rateLimit()).toBe(7);
  await expectFeaturesToWork(cache);
  for (const name of last) await replace(name, to);
  expect(await outdatedAt("node-1")).toEqual([]);
  expect(await rateLimit()).toBe(6);
  await expectFeaturesToWork(cache);
  await look("at the end", "end");

  expect(problems).toEqual([]);
});
