// Opens the files that earlier releases wrote (`test/support/fixtures/write-release.mjs`).

import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import fs from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis5";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { readStopRecord } from "../../../../src/disk/stop-record.ts";
import type { Cache, EmbeddedNode } from "../../../../src/index.ts";
import { PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";
import { copyReleased } from "../../../support/released-files.ts";
import { ringhold } from "../../../support/run-command.ts";

const FIXTURES = join(import.meta.dirname, "../../../support/fixtures");
const RELEASES = ["0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0", "0.10.0", "0.11.0", "0.12.0"];
/** The releases that also have the folders `features`, `crashed` and `backup`. */
const RECENT = RELEASES.slice(RELEASES.indexOf("0.11.0"));
const MILLENNIUM = "365000d";
const folder = mkdtempSync(join(tmpdir(), "ringhold-released-"));

afterAll(async () => {
  await stopNodes();
  rmSync(folder, { recursive: true, force: true });
});

function clientsOf(node: EmbeddedNode) {
  const redis = new Redis(`redis://${node.redisAddress}`);
  onTestFinished(() => redis.disconnect());
  return { cache: node.cache({ timeout: 20_000 }), redis };
}

async function expectAllEntries(node: EmbeddedNode) {
  const { cache, redis } = clientsOf(node);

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

const SOURCES = ["data folder", "export"] as const;
const LOADING_NODE = { ...PATIENT_NODE, name: "n1", memory: "256mb" };

function copyOf(part: string): string {
  return copyReleased(part, mkdtempSync(join(folder, "copy-")));
}

/** Starts a node with the entries of a part that has both a data folder and an export. */
async function load(part: string, source: (typeof SOURCES)[number]) {
  const copy = copyOf(part);
  if (source === "data folder") return clientsOf(await start({ ...LOADING_NODE, data: join(copy, "data") }));
  const node = await start(LOADING_NODE);
  const imported = await ringhold(["snapshot", "import", join(copy, "export.jsonl"), "--server", node.url]);
  expect(imported).toMatchObject({ code: 0 });
  return clientsOf(node);
}

function namespacesOf(cache: Cache) {
  const acme = cache.namespace("acme");
  const nested = [acme.namespace("eu"), acme.view("v:").namespace("a/b"), acme.namespace("long".repeat(30))];
  return { acme, read: () => Promise.all([acme, ...nested].map((each) => each.get("key"))) };
}

function listOf(length: number, make: (index: number) => string): string[] {
  return Array.from({ length }, (_, index) => make(index));
}

test.each(RECENT.flatMap((release) => SOURCES.map((source) => [source, release] as const)))(
  "a node has the namespaces, rate limit, attributes and Redis keys from the %s of %s",
  async (source, release) => {
    const { cache, redis } = await load(`${release}/features`, source);
    const { acme, read } = namespacesOf(cache);

    expect(await cache.getEntry("evicted last")).toMatchObject({ value: 1, evictLast: true });
    expect(await cache.getMany(["counter", "token"])).toEqual([41, "t"]);
    expect([...(await cache.get<Uint8Array>("bytes"))!]).toEqual([0, 255]);
    expect(await cache.get("map")).toEqual(new Map([[1n, new Date(0)]]));
    expect(await cache.rateLimit("bucket", { limit: 10, per: MILLENNIUM })).toMatchObject({ remaining: 6 });
    expect(await cache.hash("tagged hash").get("a")).toBe(1);
    expect((await cache.getEntry("tagged hash"))?.tags).toContain("first");
    expect(await redis.get("long".repeat(1_000))).toBe("long key");
    expect(await redis.get(Buffer.of(255, 0))).toBe("binary key");
    await redis.select(3);
    expect(await redis.get("key")).toBe("database 3");
    expect(await cache.namespace("cleared").has("key")).toBe(false);
    expect(await read()).toEqual(["acme", "eu", "behind a view", "digest"]);
    await acme.namespace("eu").invalidateTags(["own"]);
    expect(await read()).toEqual(["acme", undefined, "behind a view", "digest"]);
    await acme.clear();
    // Release 0.11.0 did not store the parent of a namespace whose path is a digest.
    expect(await read()).toEqual([
      undefined,
      undefined,
      undefined,
      release === "0.11.0" ? "digest" : undefined,
    ]);
  },
);

test.each(SOURCES)("a node has the long, added and inherited tags from the %s of 0.12.0", async (source) => {
  const { cache } = await load("0.12.0/features", source);
  const { acme, read } = namespacesOf(cache);
  const entries = {
    "255 tags": { value: 1, tags: listOf(255, (index) => `short:${index}`) },
    "1024 tags": { value: { long: true }, tags: listOf(1_024, (index) => `long:${index}`) },
    "wide tags": { value: "wide", tags: listOf(70, (index) => `${index}`.padStart(255, "w")) },
    "tagged hash": { tags: ["added", "first"] },
  };

  for (const [key, entry] of Object.entries(entries)) {
    expect(await cache.getEntry(key)).toMatchObject(entry);
    await cache.invalidateTags(entry.tags.slice(-1));
    expect(await cache.has(key)).toBe(false);
  }
  expect(await read()).not.toContain(undefined);
  await acme.invalidateTags(["tenant"]);
  expect(await read()).toEqual([undefined, undefined, undefined, undefined]);
});

test.each(SOURCES)(
  "a counter and a token have no evictLast if they are from the %s of 0.12.0",
  async (source) => {
    const { cache } = await load("0.12.0/features", source);

    expect(await cache.getEntry("counter")).toEqual({ value: 41, version: expect.any(Number) });
    expect(await cache.getEntry("token")).toEqual({ value: "t", version: expect.any(Number) });
  },
);

// An export has only the bucket that is full last (`src/core/shared/stored-buckets.ts`).
test.each([
  ["data folder", [6, 0]],
  ["export", [9, 0]],
] as const)("rateLimit goes on with a key's buckets from the %s of 0.12.0", async (source, remaining) => {
  const { cache } = await load("0.12.0/features", source);

  const first = await cache.rateLimit("buckets", { limit: 10, per: MILLENNIUM });
  const second = await cache.rateLimit("buckets", { limit: 5, per: "730000d" });

  expect([first, second]).toMatchObject(remaining.map((each) => ({ allowed: true, remaining: each })));
});

test.each(SOURCES)("a node has the list of 530,000 members from the %s of 0.12.0", async (source) => {
  const { redis } = await load("0.12.0/large", source);

  expect(await redis.llen("large")).toBe(530_000);
  for (let run = 0; run < 53; run++) {
    const members = await redis.lrange("large", run * 10_000, run * 10_000 + 9_999);
    expect([...new Set(members)]).toEqual([`${run}`.padStart(16, "0")]);
  }
});

const JOURNALED_KEYS = ["kept", "set", "committed", "deleted", "prefix:1", "tagged"];

/** Starts a node on a system with this boot ID. */
async function startInBoot(data: string, boot: string) {
  const { readFile } = fs;
  const spy = vi
    .spyOn(fs, "readFile")
    .mockImplementation(async (file, options) =>
      String(file).endsWith("boot_id") ? boot : readFile(file, options),
    );
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  return clientsOf(await start({ ...LOADING_NODE, data }));
}

/** The boot ID in the head of the folder's journal. Release 0.11.0 wrote none. */
function bootOf(data: string): string | undefined {
  const journal = readFileSync(
    join(data, readdirSync(data).find((name) => name.startsWith("journal-"))!),
    "latin1",
  );
  const text = /"boot":(".*?")/.exec(journal)?.[1];
  return text && JSON.parse(text);
}

test.each(RECENT)(
  "startNode restores only the unchanged entries from a crashed node's folder of %s",
  async (release) => {
    const data = copyOf(`${release}/crashed`);

    const { cache, redis } = await startInBoot(data, bootOf(data) ?? "any boot");

    expect(await cache.getMany(JOURNALED_KEYS)).toEqual(["old", ...Array(5).fill(undefined)]);
    expect(await redis.exists("patched")).toBe(0);
  },
);

test("startNode restores nothing from a crashed node's folder of 0.12.0 after a reboot", async () => {
  const { cache } = await startInBoot(copyOf("0.12.0/crashed"), "another boot");

  expect(await cache.getMany(JOURNALED_KEYS)).toEqual(Array(6).fill(undefined));
});

test.each(RECENT)(
  "startNode restores the journal's values and patches from a backup of %s",
  async (release) => {
    const { cache, redis } = await startInBoot(copyOf(`${release}/backup`), "another boot");

    expect(await cache.getMany(JOURNALED_KEYS)).toEqual(["old", "new", "new", ...Array(3).fill(undefined)]);
    const fields = Object.fromEntries(listOf(300, String).map((field) => [field, "x".repeat(1_000)]));
    expect(await redis.hgetall("patched")).toEqual({ ...fields, edited: "new", committed: "new" });
  },
);
