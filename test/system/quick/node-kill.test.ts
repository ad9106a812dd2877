// The real cluster of `npm test`. ../availability has more faults, load and the default timeout.

import { expect, test } from "vitest";
import { startCluster } from "../../../src/testing/index.ts";

const KEYS = Array.from({ length: 60 }, (_, index) => `user:${index}`);

test("get and set succeed for every key while one of three nodes is killed, and it recovers them all", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  // Other test files load the machine.
  const cache = await cluster.connect({ timeout: 10_000 });
  const setAll = (value: string) => Promise.all(KEYS.map((key) => cache.set(key, value)));
  const getAll = async () => new Set(await Promise.all(KEYS.map((key) => cache.get(key))));
  await setAll("before");

  await cluster.kill("node-1");

  expect(await getAll()).toEqual(new Set(["before"]));
  await setAll("after");
  await cluster.restart("node-1");
  await cluster.untilSafe();
  expect((await cluster.status("node-1")).store.entries).toBe(KEYS.length);
  expect(await getAll()).toEqual(new Set(["after"]));
});
