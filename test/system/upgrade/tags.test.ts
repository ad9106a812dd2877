// Entries with more tags than the previous release allows, beside its clients and nodes.

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { commandOf, PREVIOUS, releasedPackage } from "./released.ts";

const CLIENT = { timeout: 10_000 };
const TAGS = Array.from({ length: 1_024 }, (_, index) => `entity:${index}`);
const KEYS = Array.from({ length: 30 }, (_, index) => `${index}`);
const MISSES = KEYS.map(() => undefined);

test(`${PREVIOUS.version} serves and invalidates entries with 255 tags, and never serves one with more`, async () => {
  const released = await releasedPackage(PREVIOUS);
  const folder = mkdtempSync(join(tmpdir(), "ringhold-tags-"));
  const cluster = await LocalCluster.start({
    ...{ stateDirectory: folder, dataDirectory: join(folder, "data") },
    ...{ nodes: 3, basePort: 0, command: commandOf(ROOT), nodeArguments: ["--memory", "64mb"] },
  });
  onTestFinished(() => cluster.destroy());
  const restart = async (name: string, root: string): Promise<void> => {
    await cluster.stopNode(name);
    await cluster.restart(name, { command: commandOf(root) });
    await cluster.untilSafe();
  };
  await cluster.untilSafe();
  const previous: { connect: typeof connect } = await import(
    pathToFileURL(join(released, "dist/src/index.js")).href
  );
  await using old = await previous.connect(cluster.url(), CLIENT);
  await using cache = await connect(cluster.url(), CLIENT);
  const viewOf = (prefix: string, tags: readonly string[]) => cache.view(prefix, { tags });
  const short = viewOf("short:", TAGS.slice(0, 255));
  const [long, kept] = [viewOf("long:", TAGS), viewOf("kept:", TAGS.slice(2, 300).with(252, "own"))];
  for (const view of [short, long, kept]) await view.setMany(KEYS.map((key) => ({ key, value: key })));

  await expect(old.get("long:0")).rejects.toMatchObject({ code: "ERR_PROTOCOL" });
  expect(await old.getOrSet("long:0", () => "loaded")).toBe("loaded");

  for (const name of ["node-1", "node-2"]) await restart(name, released);
  for (const write of [() => long.set("new", 1), () => long.increment("counter")])
    await expect
      .poll(() => write().catch(({ code, applied }) => [code, applied]), CLIENT)
      .toEqual(["ERR_UNSUPPORTED", "no"]);
  expect(await long.getOrSet("new", () => "loaded")).toBe("loaded");
  await short.set("0", "0");
  expect(await old.view("short:").getMany(KEYS)).toEqual(KEYS);
  await old.invalidateTags([TAGS[254]!]);
  for (const view of [short, long]) expect(await view.getMany(KEYS)).toEqual(MISSES);

  await restart("node-3", released);
  for (const client of [old, cache]) expect(await client.view("kept:").getMany(KEYS)).toEqual(MISSES);

  for (const name of ["node-1", "node-2", "node-3"]) await restart(name, ROOT);
  expect([await long.getMany(KEYS), await kept.getMany(KEYS)]).toEqual([MISSES, KEYS]);
});
