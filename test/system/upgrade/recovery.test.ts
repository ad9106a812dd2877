// @module-tag posix
// @module-tag soak

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, onTestFinished, test, vi } from "vitest";
import { startNodeProcess } from "../../../cluster/node-process.ts";
import * as present from "../../../src/index.ts";
import { releasedPackage } from "./released.ts";

const SLOW_MACHINE = { timeout: 120_000, interval: 200 };

test("get returns the entries of an upgraded majority after a 0.3.0 node has recovered without it", async () => {
  const entry = join(await releasedPackage("0.3.0"), "dist", "src", "index.js");
  const released: typeof present = await import(pathToFileURL(entry).href);
  const first = await startNodeProcess();
  const upgraded = [first, await startNodeProcess(["--join", first.address])];
  for (const node of upgraded) onTestFinished(() => node.kill());
  const rejections: string[] = [];
  const note = (facts: object) => void rejections.push(JSON.stringify(facts));
  const logger = { debug: note, info: note, warn: note, error: note };
  const old = await released.startNode({
    listen: "127.0.0.1:0",
    join: first.address,
    recover: "always",
    readyTimeout: 0,
    logger,
  });
  onTestFinished(() => old.stop());
  await vi.waitFor(() => old.cache().set("session", "kept", { write: "all" }), SLOW_MACHINE);
  const { genesisId } = old.status();

  for (const { child } of upgraded) child.kill("SIGSTOP");
  await vi.waitFor(() => expect(old.status().genesisId).not.toBe(genesisId), SLOW_MACHINE);
  for (const { child } of upgraded) child.kill("SIGCONT");

  // Nodes that had given way would not keep coming back as rivals.
  const meetings = () => rejections.filter((line) => line.includes("split from this one")).length;
  await vi.waitFor(() => expect(meetings()).toBeGreaterThan(12), SLOW_MACHINE);
  const cache = await present.connect(`ringhold://${first.address}`);
  onTestFinished(() => cache.close());
  expect(await vi.waitFor(() => cache.get("session", { read: "quorum" }))).toBe("kept");
});
