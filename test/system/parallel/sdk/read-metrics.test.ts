// Tests that the nodes' hit ratio, their hot keys and the traces count each kind of read once.

import { tracingChannel } from "node:diagnostics_channel";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import type { CallEvent } from "../../../../src/client/calls/diagnostics.ts";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { byKey } from "../../../support/by-key.ts";
import { start, stopNodes } from "../../../support/redis-nodes.ts";

const PATIENT = { timeout: 60_000 };
let node: EmbeddedNode;
let cache: Cache;

beforeAll(async () => {
  node = await start({ logLevel: "silent" });
  cache = await connect(node.url, PATIENT);
});
afterAll(async () => {
  await cache?.close();
  await stopNodes();
});

const metrics = async (): Promise<string> =>
  await (await fetch(`http://${new URL(node.url).host}/metrics?keys=true`)).text();

async function readCounts(): Promise<number[]> {
  return [...(await metrics()).matchAll(/^ringhold_reads_total\S+ (\d+)/gm)].map(([, count]) =>
    Number(count),
  );
}

const load = (): number => 1;
const loadMany = (keys: readonly string[]): number[] => keys.map(load);

test.each<[string, (keys: string[]) => Promise<unknown>]>([
  ["getMany", (keys) => cache.getMany(keys)],
  [
    "getOrSet, one after another",
    async (keys) => {
      for (const key of keys) await cache.getOrSet(key, load);
    },
  ],
  ["getOrSet, all at once", (keys) => Promise.all(keys.map((key) => cache.getOrSet(key, load)))],
  ["getOrSetMany", (keys) => cache.getOrSetMany(keys, byKey(loadMany))],
])("A node counts 30 hits and 20 misses for %s", async (name, read) => {
  const keys = Array.from({ length: 50 }, (_, index) => `${name}:${index}`);
  await cache.setMany(keys.slice(0, 30).map((key) => [key, 1]));
  const before = await readCounts();

  await read(keys);

  expect((await readCounts()).map((count, index) => count - before[index]!)).toEqual([30, 20]);
});

test("A node counts one miss for a getOrSet that reads a deleted key before it asks to load it", async () => {
  await cache.set("deleted", 1);
  await cache.getOrSet("deleted", load);
  await cache.delete("deleted");
  const before = await readCounts();

  await cache.getOrSet("deleted", load);

  expect(await readCounts()).toEqual([before[0], before[1]! + 1]);
});

test("A node reports a key as hot whose getOrSet always misses", async () => {
  await vi.waitFor(async () => {
    for (let call = 0; call < 20; call++) await cache.getOrSet("nothing", () => undefined);
    expect(await metrics()).toContain('ringhold_hot_key_share{key="nothing"}');
  }, PATIENT);
});

test("A trace says whether a lookup was a hit", async () => {
  const heard: string[] = [];
  const listen = (event: unknown): void => {
    const { operation, hit } = event as CallEvent;
    heard.push(`${operation} ${hit}`);
  };
  const { asyncEnd } = tracingChannel("ringhold:call");
  asyncEnd.subscribe(listen);
  onTestFinished(() => void asyncEnd.unsubscribe(listen));

  await cache.set("traced", 1);
  for (const key of ["traced", "absent"]) {
    await cache.get(key);
    await cache.getOrSet(key, () => undefined);
    await cache.getOrSetMany(["traced", key], byKey(loadMany));
  }

  expect(heard).toEqual([
    "set undefined",
    ...["get true", "getOrSet true", "getOrSetMany true"],
    ...["get false", "getOrSet false", "getOrSetMany false"],
  ]);
});
