// Transactions on a large collection through a node's kill, and beside nodes of the previous release.

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { TagIndex } from "../../support/tag-index.ts";
import { commandOf, PREVIOUS, releasedPackage } from "./released.ts";

test(`entries and their index change together through a kill, and beside a node of ${PREVIOUS.version}`, async () => {
  const released = await releasedPackage(PREVIOUS);
  const folder = mkdtempSync(join(tmpdir(), "ringhold-index-"));
  const cluster = await LocalCluster.start({
    ...{ stateDirectory: folder, dataDirectory: join(folder, "data") },
    ...{
      nodes: 3,
      basePort: 0,
      redisBasePort: 0,
      command: commandOf(ROOT),
      nodeArguments: ["--memory", "64mb"],
    },
  });
  onTestFinished(() => cluster.destroy());
  const addresses = (): string[] => cluster.nodes().map(({ redisAddress }) => redisAddress!);
  const index = new TagIndex();
  await cluster.untilSafe();
  await index.fill(addresses()[0]!);

  expect(await index.write([...addresses(), ...addresses()], 10)).toEqual([]);
  for (const root of [released, ROOT]) {
    const writing = index.write([...addresses(), ...addresses()], 15);
    await index.write(addresses().slice(0, 1), 3);
    await cluster.kill("node-3");
    await writing;
    expect(await index.write(addresses().slice(0, 2), 5)).toEqual([]);
    await index.check(addresses()[0]!);

    await cluster.restart("node-3", { command: commandOf(root) });
    await cluster.untilSafe();
    expect(await index.write(addresses(), 10)).toEqual([]);
    await index.check(addresses()[2]!);
  }
});
