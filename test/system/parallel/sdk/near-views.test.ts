// The option `near` of a view.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { type EmbeddedNode, startNode } from "../../../../src/index.ts";

let node: EmbeddedNode;

beforeAll(async () => {
  node = await startNode({ listen: "127.0.0.1:0" });
});
afterAll(() => node.stop());

const open = (options = {}) => node.cache({ timeout: 5_000, ...options });

test("view with near: true serves its own keys and its views' from memory, in a client without near", async () => {
  const cache = open();
  const catalog = cache.view("catalog:", { near: true });
  await cache.setMany({ "catalog:1": 1, "catalog:toys:1": 1, other: 1 });

  for (const view of [catalog, catalog.view("toys:")])
    expect([await view.get("1"), await view.getOrSet("1", () => 0)]).toEqual([1, 1]);
  expect([await cache.getEntry("other"), await cache.get("other")]).toMatchObject([{ value: 1 }, 1]);

  expect(cache.stats().near).toMatchObject({ hits: 2, entries: 2 });
  await cache.set("catalog:1", 2);
  expect(await catalog.get("1")).toBe(2);
});

test("view with near: false sees another client's write at once, and keeps nothing in the near cache", async () => {
  const cache = open({ near: { staleFor: "1h" } });
  const sessions = cache.view("session:", { near: false });
  await sessions.set("1", "in");
  await cache.get("session:1");

  await open().set("session:1", "out");

  expect(await sessions.getOrSet("1", () => "none")).toBe("out");
  expect(await sessions.getMany(["1"])).toEqual(["out"]);
  expect(await sessions.getEntry("1")).toMatchObject({ value: "out" });
  expect(cache.stats().near).toMatchObject({ hits: 0, entries: 0 });
});

test("view with near: true returns the value of an unawaited write from before the view", async () => {
  const cache = open();
  await cache.set("early:1", 1);

  const write = cache.set("early:1", 2);
  const view = cache.view("early:", { near: true });

  expect(await Promise.all([view.get("1"), write])).toEqual([2, true]);
  expect(await view.get("1")).toBe(2);
});

test("view throws ERR_INVALID_ARGUMENT for near settings, which belong to the client", () => {
  expect(() => open().view("a:", { near: { staleFor: 5 } as never })).toThrow(/near must be true or false/);
});

test("getOrSet returns a copy of its own to each caller, when the near cache answers", async () => {
  const cache = open({ near: { staleFor: "1h" } });
  const read = () => cache.getOrSet("menu", () => [{ items: ["tea"] }], "1h");

  await cache.set("menu", [{ items: ["tea"] }]);
  await cache.get("menu");

  for (let call = 0; call < 2; call++) (await read())[0]!.items.push("changed");

  expect(await read()).toEqual([{ items: ["tea"] }]);
  expect(cache.stats().near?.hits).toBe(3);
});

test("get hits the near cache for the other keys after this client invalidates a tag and a view", async () => {
  const cache = open({ near: { staleFor: "1h" } });
  const keys = ["kept", "tagged", "view:1"];
  for (const key of keys) await cache.set(key, 1, { tags: [key] });
  await vi.waitFor(async () => {
    await cache.getMany(keys);
    expect(cache.stats().near.entries).toBe(3);
  });

  await cache.invalidateTags("tagged");
  await cache.view("view:").clear();

  const { hits } = cache.stats().near;
  expect(await cache.getMany(keys)).toEqual([1, undefined, undefined]);
  expect(cache.stats().near.hits).toBe(hits + 1);
});
