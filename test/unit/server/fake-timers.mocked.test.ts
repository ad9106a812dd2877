// Nodes and clients must work in applications whose tests use fake timers, which only advance on demand.

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { readNow } from "../../../src/io/time/clock.ts";

type Product = typeof import("../../../src/index.ts");

/** Every timer API that Vitest can fake. The defaults of Vitest and Jest fake only some of them. */
const EVERYTHING = [
  "setTimeout",
  "clearTimeout",
  "setInterval",
  "clearInterval",
  "setImmediate",
  "clearImmediate",
  "queueMicrotask",
  "performance",
  "Date",
  "hrtime",
] as const;

const first: Product = await import("../../../src/index.ts");

beforeEach(() => {
  vi.useFakeTimers({ toFake: [...EVERYTHING] });
});

afterEach(() => {
  vi.useRealTimers();
  vi.resetModules();
});

/** Runs a node and a client through their whole lifecycle: start, calls and shutdown. */
async function useAll({ startNode, connect }: Product): Promise<unknown> {
  const node = await startNode({ listen: "127.0.0.1:0" });
  const cache = await connect(node.url);
  await cache.set("a", 1, "1h");
  await cache.setMany({ b: 2, c: 3 });
  const values = await cache.getMany(["a", "b", "c"]);
  const own = await node.cache().get("a");
  for await (const key of cache.keys()) values.push(key);
  await cache.close();
  await node.stop();
  return { values: values.sort(), own };
}

test("a node and a client work while the timers and clocks of their process are fakes", async () => {
  expect(await useAll(first)).toEqual({ values: [1, 2, 3, "a", "b", "c"], own: 1 });
});

test("a node and a client work when they are loaded after the fakes were put in place", async () => {
  const later: Product = await import("../../../src/index.ts");

  expect(later).not.toBe(first);
  expect(await useAll(later)).toEqual({ values: [1, 2, 3, "a", "b", "c"], own: 1 });
});

test("readNow reads the real clocks under fake timers", async () => {
  const later = await import("../../../src/io/time/clock.ts");
  const before = [readNow(), later.readNow()];
  vi.setSystemTime(0);

  await vi.waitUntil(() => readNow().monoMs > before[0]!.monoMs);

  expect(readNow().wallMs).toBeGreaterThanOrEqual(before[0]!.wallMs);
  expect(later.readNow().wallMs).toBeGreaterThanOrEqual(before[1]!.wallMs);
  expect(later.readNow().monoMs).toBeGreaterThan(before[1]!.monoMs);
});
