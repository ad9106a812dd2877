// Tests a rolling upgrade from the previous release to the current code, and the rollback. As the manual
// says, one node is replaced at a time, once `/safez` is green. Old and new SDK clients and a Redis client
// run throughout. No call may fail, and no acknowledged write may be lost.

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

test(`a rolling upgrade from ${PREVIOUS.version} fails no call and loses nothing, nor does a rollback`, async () => {
  const released = await releasedPackage(PREVIOUS);
  const cluster = await LocalCluster.start({
    stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-upgrade-")),
    ...{ nodes: 4, basePort: 0, redisBasePort: 0, command: commandOf(released) },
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
  const outdated = async () => Object.values((await cluster.status("node-1")).lacking).flat();

  await look("all nodes are of the released build");
  for (const name of ["node-1", "node-2"]) await replace(name, ROOT);
  expect(await outdated()).toEqual(["node-3", "node-4"]);
  await expectFeaturesToWork(cache);
  for (const name of ["node-3", "node-4"]) await replace(name, ROOT);
  expect(await outdated()).toEqual([]);
  await expectFeaturesToWork(cache);
  await replace("node-3", released);
  expect(await outdated()).toEqual(["node-3"]);
  await expectFeaturesToWork(cache);
  for (const name of ["node-1", "node-2", "node-4"]) await replace(name, released);
  await expectFeaturesToWork(cache);
  await look("at the end", "end");

  expect(problems).toEqual([]);
});
