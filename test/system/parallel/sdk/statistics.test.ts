// Checks that the cache's hit and miss statistics match what its callers observe.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { httpGet } from "../../../../src/local/node-http.ts";
import { startThree, stopNodes } from "../../../support/redis-nodes.ts";

interface Counts {
  readonly hits: number;
  readonly misses: number;
}

let nodes: readonly EmbeddedNode[];
let cache: Cache;

beforeAll(async () => {
  nodes = await startThree();
  cache = await connect(nodes[0]!.url, { timeout: 10_000 });
});

afterAll(async () => {
  await cache?.close();
  await stopNodes();
});

/** Returns the sum, over all nodes, of the metric samples that match the pattern. */
async function totalOf(pattern: RegExp): Promise<number> {
  const pages = await Promise.all(nodes.map(({ url }) => httpGet(new URL(url).host, "/metrics")));
  const samples = pages.flatMap(({ body }) => body.split("\n").filter((line) => pattern.test(line)));
  return samples.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

async function countedByNodes(): Promise<Counts> {
  const totalFor = (result: string) => totalOf(new RegExp(`^ringhold_reads_total\\{.*result="${result}"`));
  return { hits: await totalFor("hit"), misses: await totalFor("miss") };
}

/** Reads keys singly and in bulk, of which two thirds exist. Returns the hits and misses that it saw. */
async function readAndCount(): Promise<Counts> {
  const prng = new Prng(1);
  const counted = { hits: 0, misses: 0 };
  const note = (value: unknown) => counted[value === undefined ? "misses" : "hits"]++;
  for (let round = 0; round < 15; round++) {
    const keys = Array.from({ length: 25 }, () => `there:${prng.below(150)}`);
    for (const value of await Promise.all(keys.map((key) => cache.get(key)))) note(value);
    for (const value of await cache.getMany([...new Set(keys)])) note(value);
  }
  return counted;
}

test("Nodes and client count the hits and misses that a caller does, to the call", async () => {
  const present = Array.from({ length: 100 }, (_, index) => `there:${index}`);
  await cache.setMany(present.map((key) => ({ key, value: key })));

  const counted = await readAndCount();

  expect(counted.misses).toBeGreaterThan(100);
  expect(cache.stats()).toMatchObject(counted);
  // Retry on a mismatch: a slow read is also sent to a second node, and both nodes count it.
  await vi.waitFor(async () => {
    const before = await countedByNodes();
    const { hits, misses } = await readAndCount();
    expect(await countedByNodes()).toEqual({ hits: before.hits + hits, misses: before.misses + misses });
  });
});
