// Restarts from snapshots during an upgrade from the previous release, and after a rollback to it.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { commandFile } from "../../../src/local/node-process.ts";
import { PREVIOUS, releasedPackage } from "./released.ts";

const KEYS = Array.from({ length: 3_000 }, (_, index) => `{${index % 10}}${index}`);

test(`nodes catch up beside ${PREVIOUS.version}, which then loads their snapshots with use counts`, async () => {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-upgrade-"));
  const command = join(await releasedPackage(PREVIOUS), "dist/src/cli/main.js");
  const options = {
    nodes: 3,
    basePort: 0,
    command,
    stateDirectory: folder,
    dataDirectory: join(folder, "data"),
  };
  let cluster = await LocalCluster.start(options);
  onTestFinished(() => cluster.stop().finally(() => rmSync(folder, { recursive: true, force: true })));
  await cluster.untilSafe();
  await using cache = await connect(cluster.url(), { timeout: 20_000 });
  await cache.setMany(KEYS.map((key) => ({ key, value: key })));

  for (const [index, { name }] of cluster.nodes().entries()) {
    await cluster.stopNode(name);
    await cache.delete(KEYS[index]!);
    await cluster.restart(name, { command: commandFile() });
    await cluster.untilSafe();
  }
  const expected = KEYS.map((key, index) => (index < 3 ? undefined : key));
  expect(await cache.getMany(KEYS)).toEqual(expected);
  await cluster.stop();
  cluster = await LocalCluster.start(options);

  await using after = await connect(cluster.url(), { timeout: 20_000 });
  expect(await after.getMany(KEYS)).toEqual(expected);
});
