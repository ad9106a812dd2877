// Stops five node processes at the same time, and restarts them from their snapshots.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { connect } from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";

const KEYS = Array.from({ length: 5_000 }, (_, index) => `key ${index}`);

async function startCluster(folder: string): Promise<LocalCluster> {
  const cluster = await LocalCluster.start({
    stateDirectory: join(folder, "state"),
    dataDirectory: join(folder, "data"),
    basePort: 0,
    nodeArguments: ["--log-level", "info"],
  });
  onTestFinished(() => cluster.destroy());
  return cluster;
}

test("get returns every entry after SIGKILL to all nodes", () => restartAfter("SIGKILL"));
test("get returns every entry after SIGTERM to all nodes", () => restartAfter("SIGTERM"));

async function restartAfter(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-whole-"));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const first = await startCluster(folder);
  const before = await connect(first.url(), { timeout: 30_000 });
  await before.setMany(KEYS.map((key) => ({ key, value: "first" })));
  await before.setMany(KEYS.slice(0, 100).map((key) => ({ key, value: "second" })));
  await before.deleteMany(KEYS.slice(100, 200));
  await before.set("short", 1, { ttl: 1_500 });
  await before.close();
  if (signal === "SIGTERM") await first.stop();
  else {
    const { sendCommand } = await import("../../../src/local/admin-command.ts");
    for (const { address } of first.nodes())
      await sendCommand(address, { command: "snapshot", answerMs: 30_000 });
    await Promise.all(first.nodes().map(({ name }) => first.kill(name)));
    await first.stop();
  }

  const second = await startCluster(folder);
  const after = await connect(second.url(), { timeout: 30_000 });
  onTestFinished(() => after.close());

  expect(await after.get("key 4999")).toBe("first");
  const found = await after.getMany(KEYS);
  expect(found.slice(0, 100)).toEqual(KEYS.slice(0, 100).map(() => "second"));
  expect(found.slice(100, 200).filter((value) => value !== undefined)).toEqual([]);
  expect(found.slice(200).filter((value) => value !== "first")).toEqual([]);
  expect(await after.get("short")).toBeUndefined();
  await second.untilSafe();
}
