// A node whose disk is so slow that saving and loading each take longer than the grace period.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { DataFolder } from "../../../../src/disk/data-folder.ts";
import { SnapshotReader } from "../../../../src/disk/snapshot-reader.ts";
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
