// A node whose disk is so slow that saving and loading each take longer than the others wait for it.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { Membership } from "../../../../src/core/membership/membership.ts";
import { DataFolder } from "../../../../src/disk/data-folder.ts";
import { SnapshotReader } from "../../../../src/disk/snapshot-reader.ts";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { start, startThree, stopNodes } from "../../../support/redis-nodes.ts";

const GRACE_MS = 3_000;

function slowly<This, Args extends unknown[], Result>(
  method: (this: This, ...args: Args) => Promise<Result>,
): (this: This, ...args: Args) => Promise<Result> {
  return async function (...args) {
    await sleep(2 * GRACE_MS);
    return method.apply(this, args);
  };
}

test("a node keeps its place while it saves and loads, and is removed once it stays away", async () => {
  const data = mkdtempSync(join(tmpdir(), "ringhold-slow-"));
  onTestFinished(() => stopNodes().finally(() => rmSync(data, { recursive: true, force: true })));
  const evicted: string[] = [];
  const shared = { deadGrace: GRACE_MS, secret: "a secret that all four nodes share" };
  const others = await startThree({
    ...shared,
    onEvent: (event) => void (event.type === "evicting" && evicted.push(event.member)),
  });
  const options = { ...shared, name: "slow", data, join: new URL(others[2]!.url).host };
  const first = await start(options);
  await waitFor(() => [first, ...others].every((node) => node.status().isSafe), { what: "a safe cluster" });
  const [add, load] = [slowly(DataFolder.prototype.add), slowly(SnapshotReader.prototype.load)];
  vi.spyOn(DataFolder.prototype, "add").mockImplementationOnce(add);
  vi.spyOn(SnapshotReader.prototype, "load").mockImplementationOnce(load);

  await first.stop();
  const second = await start(options);
  expect(evicted).toEqual([]);
  await waitFor(() => [second, ...others].every((node) => node.status().isSafe), { what: "a safe cluster" });
  await second.stop();

  await waitFor(() => evicted.includes("slow"), { what: "the removal" });
});

test("a node keeps its place while it loads, and the others serve, if all nodes have restarted", async () => {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-slow-"));
  onTestFinished(() => stopNodes().finally(() => rmSync(folder, { recursive: true, force: true })));
  const evicted: string[] = [];
  const startAs = (name: string, seed?: EmbeddedNode, listen = "127.0.0.1:0") =>
    start({
      ...{ name, listen, data: join(folder, name), join: seed && new URL(seed.url).host },
      onEvent: (event) => void (event.type === "evicting" && evicted.push(event.member)),
    });
  const first = await startAs("n1");
  const before = [first, await startAs("n2", first), await startAs("slow", first)];
  await waitFor(() => before.every((node) => node.status().isSafe), { what: "a safe cluster" });
  await stopNodes();
  const listen = new URL(first.url).host;
  const { load } = SnapshotReader.prototype;
  const keepPlace = vi.spyOn(Membership.prototype, "keepPlace");
  const early: Promise<EmbeddedNode>[] = [];
  vi.spyOn(SnapshotReader.prototype, "load").mockImplementationOnce(async function (
    this: SnapshotReader,
    store,
  ) {
    early.push(startAs("n1", undefined, listen));
    // The address of n2 is new, so the loading node can learn it only from a later update.
    await waitFor(() => keepPlace.mock.calls.length > 0, { what: "a notice" });
    early.push(startAs("n2", first));
    for (const node of await Promise.all(early)) expect(node.status().isReady).toBe(true);
    return load.call(this, store);
  });

  const after = [await startAs("slow", first), ...(await Promise.all(early))];

  await waitFor(() => after.every((node) => node.status().isSafe), { what: "a safe cluster" });
  expect(evicted).toEqual([]);
});
