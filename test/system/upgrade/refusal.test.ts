// A release older than the previous one is refused, and both ways to upgrade from it keep the data.
// @module-tag linux

import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import * as current from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { Application, COUNT, FILL, newAddresses, REPL } from "../../support/application.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { commandOf, PREVIOUS, REFUSED, releasedPackage } from "./released.ts";

const KEYS = Array.from({ length: 500 }, (_, index) => `key ${index}`);
const NODE_REFUSAL = /runs Ringhold 0\.10\.0 or older\. Upgrade through 0\.11\.0, or stop all nodes/;
const refusal = (message: RegExp) => ({ code: "ERR_PROTOCOL", message: expect.stringMatching(message) });

const oldPackage = await releasedPackage(REFUSED);
const old: typeof current = await import(pathToFileURL(join(oldPackage, "dist/src/index.js")).href);

/** Starts three nodes of the package on the data in `folder`. */
async function startCluster(from: string, folder: string): Promise<LocalCluster> {
  const folders = { stateDirectory: folder, dataDirectory: join(folder, "data") };
  const cluster = await LocalCluster.start({ nodes: 3, basePort: 0, command: commandOf(from), ...folders });
  onTestFinished(() => cluster.stop());
  await cluster.untilSafe();
  return cluster;
}

async function filledOldCluster(): Promise<{ cluster: LocalCluster; folder: string }> {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-upgrade-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const cluster = await startCluster(oldPackage, folder);
  await using cache = await old.connect(cluster.url(), { timeout: 20_000 });
  await cache.setMany(KEYS.map((key) => ({ key, value: key })));
  return { cluster, folder };
}

async function valuesIn(cluster: LocalCluster): Promise<unknown> {
  await using cache = await current.connect(cluster.url(), { timeout: 20_000 });
  return await cache.getMany(KEYS);
}

test("connect and startNode name the remedy when the seed is too old, and found no cluster", async () => {
  await using seed = await old.startNode({ listen: "127.0.0.1:0" });
  const { address } = seed.status();
  const [listen = ""] = await newAddresses(1);

  await expect(current.connect(seed.url)).rejects.toMatchObject(refusal(NODE_REFUSAL));
  // A node that is among its own seeds would found a cluster if it took the old one for absent.
  for (const seeds of [[address], [address, listen]])
    await expect(current.startNode({ listen, join: seeds })).rejects.toMatchObject(refusal(NODE_REFUSAL));
});

test("connect and startNode of a release that is too old are told the remedy", async () => {
  await using node = await current.startNode({ listen: "127.0.0.1:0" });

  await expect(old.connect(node.url)).rejects.toMatchObject(
    refusal(/0\.10\.0 or older\. Upgrade its package/),
  );
  const joining = old.startNode({ listen: "127.0.0.1:0", join: [node.status().address] });
  await expect(joining).rejects.toMatchObject(refusal(NODE_REFUSAL));
});

test.for(["a local cache", "a member"])(
  "createCache names the remedy beside %s that is too old, and works once the application has stopped",
  async (kind, context) => {
    const app = new Application(context);
    symlinkSync(oldPackage, join(app.folder, "node_modules", "released"));
    app.write("old.js", REPL.replace('"ringhold"', '"released"'));
    const [seed = ""] = await newAddresses(kind === "a member" ? 1 : 0);
    const variables = { RINGHOLD_DATA: "data", RINGHOLD_JOIN: seed, RINGHOLD_LISTEN: seed };
    const worker = app.start(["old.js"], variables);
    await worker.run(FILL);

    const refused = app.start(["repl.js"], variables);
    await expect
      .poll(() => refused.output, { timeout: 60_000 })
      .toMatch(/0\.10\.0 or older.*stop its application/);
    expect(await worker.run(COUNT)).toBe(200);
    await worker.end("SIGTERM");
    await expect.poll(() => app.hosts(), { timeout: 60_000 }).toEqual([]);

    expect(await (await app.repl(variables)).run(COUNT)).toBe(200);
  },
);

test(`a cluster of ${REFUSED.version} keeps every key when all nodes stop and restart with this build`, async () => {
  const { cluster, folder } = await filledOldCluster();

  await cluster.stop();

  expect(await valuesIn(await startCluster(ROOT, folder))).toEqual(KEYS);
});

test(`a cluster of ${REFUSED.version} keeps every key in a rolling upgrade through ${PREVIOUS.version}`, async () => {
  const { cluster } = await filledOldCluster();

  for (const folder of [await releasedPackage(PREVIOUS), ROOT]) {
    for (const { name } of cluster.nodes()) {
      await cluster.restart(name, { command: commandOf(folder) });
      await cluster.untilSafe();
    }
  }

  expect(await valuesIn(cluster)).toEqual(KEYS);
});
