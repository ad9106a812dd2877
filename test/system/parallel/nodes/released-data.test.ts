// Opens the files that earlier releases wrote (`test/support/fixtures/write-release.mjs`).

import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis5";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { readStopRecord } from "../../../../src/disk/stop-record.ts";
import type { EmbeddedNode } from "../../../../src/index.ts";
import { PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";
import { ringhold } from "../../../support/run-command.ts";

const FIXTURES = join(import.meta.dirname, "../../../support/fixtures");
const RELEASES = ["0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0", "0.11.0"];
const folder = mkdtempSync(join(tmpdir(), "ringhold-released-"));

afterAll(async () => {
  await stopNodes();
  rmSync(folder, { recursive: true, force: true });
});

async function expectAllEntries(node: EmbeddedNode) {
  const cache = node.cache({ timeout: 20_000 });
  const redis = new Redis(`redis://${node.redisAddress}`);
  onTestFinished(() => redis.disconnect());

  expect(await cache.getEntry("session")).toMatchObject({
    value: { user: "Zoë" },
    pinned: true,
    tags: ["user:1"],
  });
  expect(await cache.get("rows")).toEqual([1, 2, 3].map((id) => ({ id, name: `row ${id}` })));
  expect(await cache.get("invalidated")).toBeUndefined();
  expect(await cache.increment("counter")).toBe(42);
  expect(await redis.lrange("list", 0, -1)).toEqual(["a", "b", "c"]);
  expect(await redis.smembers("set")).toEqual(["x"]);
  expect(await redis.zrange("sorted", 0, -1, "WITHSCORES")).toEqual(["x", "1", "y", "2.5"]);
  expect(await redis.hgetall("hash")).toEqual({ lasting: "1", expiring: "2" });
  expect(await redis.call("HPEXPIRETIME", "hash", "FIELDS", 2, "lasting", "expiring")).toEqual([
    -1,
    Date.UTC(2100, 0),
  ]);
  await cache.invalidateTags(["user:1"]);
  expect(await cache.has("session")).toBe(false);
}

test.each(RELEASES)("startNode restores every kind of entry from a data folder of %s", async (release) => {
  const data = join(folder, release);
  cpSync(join(FIXTURES, release, "data"), data, { recursive: true });

  expect(await readStopRecord(data)).toBe("clean");
  await expectAllEntries(await start({ ...PATIENT_NODE, name: "n1", data }));
});

test.each(RELEASES)("snapshot import stores every kind of entry from an export of %s", async (release) => {
  const node = await start(PATIENT_NODE);

  const { code } = await ringhold([
    "snapshot",
    "import",
    join(FIXTURES, release, "export.jsonl"),
    "--server",
    node.url,
  ]);

  expect(code).toBe(0);
  await expectAllEntries(node);
});
