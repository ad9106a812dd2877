// One of five nodes restarts from its snapshot and takes writes. It lacks two fifths of the keys, which the
// other four bring when they return.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Cache, EmbeddedNode } from "../../../../src/index.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import type { RawRedis } from "../../../support/raw-redis.ts";
import { closeDialled, dial, PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";

const PATIENT = { timeout: 20_000 };
const folder = mkdtempSync(join(tmpdir(), "ringhold-late-"));
let cache: Cache;
let redis: RawRedis;

const WRITES: Record<string, (key: string) => Promise<unknown>> = {
  delete: (key) => cache.delete(key),
  "async-delete": (key) => cache.delete(key, { write: "async" }),
  set: (key) => cache.set(key, "new"),
  touch: (key) => cache.touch(key, 1),
  "transaction.delete": (key) => cache.transaction((transaction) => transaction.delete(key)),
  DEL: (key) => redis.ask(`DEL ${key}`),
  "SET-XX": (key) => redis.ask(`SET ${key} new XX`),
  GETDEL: (key) => redis.ask(`GETDEL ${key}`),
  EVAL: (key) => redis.ask(`EVAL "return redis.call('DEL', KEYS[1])" 1 ${key}`),
  EXEC: async (key) => {
    for (const line of ["MULTI", `DEL ${key}`, "EXEC"]) await redis.ask(line);
  },
};

const keysOf = (name: string) => Array.from({ length: 40 }, (_, index) => `${name}:${index}`);
const UNTOUCHED = Array.from({ length: 5_000 }, (_, index) => `untouched:${index}`);

function startFrom(data: string, options = {}) {
  return start({ ...PATIENT_NODE, name: data, data: join(folder, data), ...options });
}

async function joinFour(first: EmbeddedNode, prefix: string) {
  const seed = new URL(first.url).host;
  const others = ["n2", "n3", "n4", "n5"].map((data) => startFrom(data, { name: prefix + data, join: seed }));
  const nodes = [first, ...(await Promise.all(others))];
  const isSettled = () =>
    nodes.every((node) => node.status().isSafe && node.status().ringId === first.status().ringId);
  await waitFor(isSettled, { what: "the nodes to settle", timeoutMs: 120_000 });
}

beforeAll(async () => {
  const before = await startFrom("n1");
  await joinFour(before, "");
  const keys = [...Object.keys(WRITES).flatMap(keysOf), ...UNTOUCHED];
  await before.cache(PATIENT).setMany(
    keys.map((key) => ({ key, value: "old" })),
    { write: "all" },
  );
  await stopNodes();

  const first = await startFrom("n1");
  cache = first.cache(PATIENT);
  redis = await dial(first);
  expect(await cache.getMany(UNTOUCHED)).toContain(undefined);
  for (const [name, write] of Object.entries(WRITES)) for (const key of keysOf(name)) await write(key);
  await joinFour(first, "new-");
});

afterAll(async () => {
  closeDialled();
  await stopNodes();
  rmSync(folder, { recursive: true, force: true });
});

test.each(Object.keys(WRITES))(
  "get returns no old value if %s ran before the key's snapshot arrived",
  async (name) => {
    expect(await cache.getMany(keysOf(name))).not.toContain("old");
  },
);

test("get returns every untouched key once the late nodes have joined under new names", async () => {
  const values = await cache.getMany(UNTOUCHED);

  expect(UNTOUCHED.filter((_, index) => values[index] !== "old")).toEqual([]);
});
