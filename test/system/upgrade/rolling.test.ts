// Tests a rolling upgrade from a release to the current code, including a rollback half-way. As the manual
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
import { expectOff, expectOn } from "./features.ts";
import { commandOf, LATEST, RELEASES, type Release, releasedPackage } from "./released.ts";

/** Matches a node in an error message: by name, or by address if the client raised the error itself. */
const ANY_NODE = /node-\d|127\.0\.0\.1:\d+/;

const BEFORE = Object.keys(RELEASES) as Release[];

// CI runs the latest release. `npm run test:upgrade` also runs the earlier ones.
for (const release of BEFORE)
  test(
    `a rolling upgrade from ${release} fails no call and loses nothing, nor does taking it back half-way`,
    { tags: release === LATEST ? [] : ["soak"] },
    () => upgradeFrom(release),
  );

async function upgradeFrom(release: Release): Promise<void> {
  const released = await releasedPackage(release);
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
  /** Asks an upgraded node which members still lack each capability. */
  const waitsFor = async (name: string) => (await cluster.status(name)).lacking;

  await look("all nodes are of the released build");
  for (const name of ["node-1", "node-2"]) await replace(name, ROOT);
  if (BEFORE.indexOf(release) < BEFORE.indexOf("0.4.0"))
    expect(await waitsFor("node-1")).toMatchObject({ merge: ["node-3", "node-4"] });
  await expectOff(cache, ANY_NODE, release);
  for (const name of ["node-2", "node-1"]) await replace(name, released);
  for (const name of ["node-1", "node-2", "node-3", "node-4"]) await replace(name, ROOT);
  expect(await waitsFor("node-1")).toEqual({});
  await expectOn(cache);
  await replace("node-3", released);
  await expectOff(cache, ANY_NODE, release);
  expect(await cache.get("tagged")).toBe("value");
  expect(await cache.hash("hash").getAll({ read: "quorum" })).toEqual({ changes: 1 });
  await replace("node-3", ROOT);
  await expectOn(cache);
  expect(await cache.hash("hash").getAll()).toEqual({ changes: 2 });
  await look("at the end", "end");

  expect(problems).toEqual([]);
}
