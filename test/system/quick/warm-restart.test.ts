// Tests a node that starts from its snapshot.

import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { type EmbeddedNode, startNode } from "../../../src/index.ts";

/** A long timeout, because any call can take seconds on a busy machine. */
const PATIENT = { timeout: 20_000 };

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-warm-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

async function start(data: string, more = {}): Promise<EmbeddedNode> {
  const node = await startNode({ listen: "127.0.0.1:0", name: "warm", data, ...more });
  onTestFinished(() => node.stop());
  return node;
}

test("a node comes back with what it had, and with nothing that was deleted, expired or invalidated", async () => {
  const data = newFolder();
  const first = await start(data);
  const cache = first.cache();
  const entries = Array.from({ length: 500 }, (_, index) => [`key ${index}`, index] as const);
  await cache.setMany(entries, { timeout: 20_000 });
  await cache.set("short", 1, { ttl: 1 });
  await cache.set("deleted", 1);
  await cache.delete("deleted");
  await cache.set("tagged", 1, { tags: ["t"] });
  await cache.invalidateTags(["t"]);
  const version = (await cache.getEntry("key 1"))!.version;
  await first.stop();

  const second = (await start(data)).cache();

  const found = await second.getMany(Array.from({ length: 500 }, (_, index) => `key ${index}`));
  expect(found).toEqual(Array.from({ length: 500 }, (_, index) => index));
  expect(await second.getMany(["short", "deleted", "tagged"])).toEqual([undefined, undefined, undefined]);
  expect(await second.set("key 1", "new", { ifVersion: version })).toBe(true);
});

test("startNode refuses a data folder while another node uses it, and accepts it once that node has stopped", async () => {
  const data = newFolder();
  const first = await start(data);

  await expect(startNode({ listen: "127.0.0.1:0", name: "second", data })).rejects.toMatchObject({
    code: "ERR_INVALID_OPTION",
    message: expect.stringContaining("is in use by node warm") as string,
  });

  await first.stop();
  await (await start(data)).stop();
  expect(readdirSync(data).filter((name) => !/^(snapshot|journal)-/.test(name))).toEqual(["last-stop"]);
});

test("snapshots are written while the node runs", async () => {
  const data = newFolder();
  const node = await start(data, { snapshotEvery: 20 });
  await node.cache().set("a", 1);

  await expect
    .poll(() => readdirSync(data).filter((name) => name.endsWith(".ringhold")).length, PATIENT)
    .toBe(2);
});

test("a node that has stopped leaves its folder alone", async () => {
  const data = newFolder();
  const first = await start(data, { snapshotEvery: 1 });
  await first.cache().set("a", 1);
  await expect.poll(() => readdirSync(data).length, PATIENT).toBeGreaterThan(1);
  await first.stop();
  const left = readdirSync(data).filter((name) => name.startsWith("snapshot-"));

  const second = await start(data, { snapshotEvery: 0 });
  await second.cache().set("a", 2);

  expect(readdirSync(data).filter((name) => name.endsWith(".ringhold"))).toEqual(left);
});
