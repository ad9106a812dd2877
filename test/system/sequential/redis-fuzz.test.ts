// @module-tag soak

import { expect, onTestFinished, test } from "vitest";
import { startNodeProcess } from "../../../cluster/node-process.ts";
import { residentBytesOf } from "../../../src/io/os/os-process.ts";
import { fuzz } from "../../support/fuzz/redis-fuzz.ts";

test("The Redis server answers honest requests rightly among mutated ones, and keeps its memory", async () => {
  const node = await startNodeProcess(["--redis", "127.0.0.1:0", "--memory", "64mb"]);
  onTestFinished(() => node.kill());
  const port = Number(node.redisAddress!.split(":")[1]);

  const report = await fuzz({ port, seed: 7, requests: 30_000, rss: () => residentBytesOf(node.pid) });

  expect(report.wrong).toEqual([]);
  expect(report.growthBytes).toBeLessThan(256 * 2 ** 20);
});
