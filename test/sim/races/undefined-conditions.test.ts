// Conditions whose value is `undefined`, as `entry?.version` is for an absent key.

import { expect, test } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { startScene } from "./client-scene.ts";

const ifVersion = undefined as number | undefined;

test.each<[string, string, (cache: Cache) => Promise<unknown>]>([
  ["set", "ifAbsent", (cache) => cache.set("k", "new", { ifVersion })],
  ["set with keepTtl", "ifAbsent", (cache) => cache.set("k", "new", { ifVersion, keepTtl: true })],
  ["set with ifPresent", "ifAbsent", (cache) => cache.set("k", "new", { ifVersion, ifPresent: true })],
  ["set with ifAbsent: false", "ifAbsent", (cache) => cache.set("k", "new", { ifVersion, ifAbsent: false })],
  ["delete", "ifAbsent", (cache) => cache.delete("k", { ifVersion })],
  // @ts-expect-error
  ["take", "Unknown option", (cache) => cache.take("k", { ifVersion })],
  // @ts-expect-error
  ["deleteMany", "Unknown option", (cache) => cache.deleteMany(["k"], { ifVersion })],
  ["setMany", "Unknown option", (cache) => cache.setMany([{ key: "k", value: "new", ifVersion } as never])],
  [
    "a transaction",
    "Unknown option",
    // @ts-expect-error
    (cache) => cache.transaction((tx) => tx.set("k", "new", { ifVersion })),
  ],
])("%s refuses ifVersion: undefined with a message that has %j", async (_, text, call) => {
  const { own } = await startScene({ nodes: 1 });

  await own(async (cache) => {
    await cache.set("k", "old");
    const refusal = { code: "ERR_INVALID_ARGUMENT", applied: "no", message: expect.stringContaining(text) };
    await expect(call(cache)).rejects.toMatchObject(refusal);
    expect(await cache.get("k")).toBe("old");
  });
});

test("set takes an absent key's version together with ifAbsent, and loses no update", async () => {
  const { own } = await startScene({ nodes: 1 });
  const add = async (cache: Cache, item: number): Promise<void> => {
    const entry = await cache.getEntry<number[]>("k");
    const condition = { ifVersion: entry?.version, ifAbsent: entry === undefined };
    if (!(await cache.set("k", [...(entry?.value ?? []), item], condition))) await add(cache, item);
  };

  await own((cache) => Promise.all([1, 2, 3].map((item) => add(cache, item))));

  expect(await own((cache) => cache.get("k"))).toHaveLength(3);
});

test("set treats an undefined ifAbsent or ifPresent as false", async () => {
  const { own } = await startScene({ nodes: 1 });
  const set = (cache: Cache) => cache.set("k", 1, { ifAbsent: undefined, ifPresent: undefined });

  expect([await own(set), await own(set)]).toEqual([true, true]);
});
