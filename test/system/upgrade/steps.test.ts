// Tests the steps of a ring change beside the previous release, which cannot compute an intermediate ring.

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import type { connect } from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { Callers } from "./callers.ts";
import { commandOf, PREVIOUS, releasedPackage } from "./released.ts";

const KEYS = Array.from({ length: 200 }, (_, index) => `listed/${index}`);

test(`clients of ${PREVIOUS.version} work through steps, and a rollback during steps loses nothing`, async () => {
  const released = await releasedPackage(PREVIOUS);
  const cluster = await LocalCluster.start({
    stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-steps-")),
    ...{ nodes: 3, basePort: 0, command: commandOf(ROOT), nodeArguments: ["--memory", "64mb"] },
  });
  onTestFinished(() => cluster.destroy());
  const callers = new Callers();
  onTestFinished(() => callers.kill());
  await cluster.untilSafe();
  await callers.start("old", released, cluster);
  await callers.start("new", ROOT, cluster);
  const old: { connect: typeof connect } = await import(
    pathToFileURL(join(released, "dist/src/index.js")).href
  );
  const cache = await old.connect(cluster.url());
  onTestFinished(() => cache.close());
  for (const key of KEYS) await cache.set(key, 1);
  const problemsAt = async (question: "report" | "end") =>
    [...(await callers.ask(question))].flatMap(([, { wrong }]) => wrong);
  const isInSteps = async () => (await cluster.status("node-1")).members.some(({ transit }) => transit);
  const untilInSteps = () => expect.poll(isInSteps, { timeout: 120_000, interval: 20 }).toBe(true);
  const expectAllKeys = async (): Promise<void> => {
    const listed: string[] = [];
    for await (const key of cache.keys({ prefix: "listed/" })) listed.push(key);
    expect(listed.sort()).toEqual(KEYS.toSorted());
  };

  const adding = cluster.addMany(3);
  await untilInSteps();
  do await expectAllKeys();
  while (await isInSteps());
  const added = await adding;
  await cluster.untilSafe({ timeoutMs: 180_000 });
  expect(await problemsAt("report")).toEqual([]);

  const removing = cluster.removeMany(added);
  await untilInSteps();
  await cluster.kill("node-1");
  await cluster.restart("node-1", { command: commandOf(released) });
  await removing;
  await cluster.untilSafe({ timeoutMs: 180_000 });

  await expectAllKeys();
  // A step has no spare replica until it settles, so the kill may have failed calls.
  expect((await problemsAt("end")).filter((problem) => !/calls failed|CacheError/.test(problem))).toEqual([]);
});
