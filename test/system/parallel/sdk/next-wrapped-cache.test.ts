// The Next.js page handler on a cache that the application has wrapped, as it does to count or time calls.

import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { pageCacheHandler } from "../../../../src/adapters/next.ts";
import { type Cache, type EmbeddedNode, startNode } from "../../../../src/index.ts";

type Get = (cache: Cache & Record<string, CallableFunction>, name: string, proxy: Cache) => unknown;

const bound = (cache: Cache, value: unknown) => (typeof value === "function" ? value.bind(cache) : value);
const WRAPPERS: Record<string, Get> = {
  "names each access": (cache, name) => `cache.${name}` && bound(cache, cache[name]),
  "awaits each call": (cache, name) =>
    typeof cache[name] === "function"
      ? async (...args: unknown[]) => await cache[name]!(...args)
      : cache[name],
  "binds every property": (cache, name) => cache[name]?.bind(cache),
  "awaits a call of every property": (cache, name) =>
    name === "then" ? undefined : async (...args: unknown[]) => await cache[name]!(...args),
  "passes itself as the receiver": (cache, name, proxy) => bound(cache, Reflect.get(cache, name, proxy)),
};

let node: EmbeddedNode;

beforeAll(async () => {
  node = await startNode({ listen: "127.0.0.1:0", memory: "16mb" });
});

afterAll(() => node.stop());

async function hoursOfPage(get: Get, ttl: string | undefined): Promise<number> {
  const view = node.cache({ timeout: 20_000 }).view(`${ttl}:`, { ttl: ttl as never });
  await view.clear();
  const Handler = pageCacheHandler(new Proxy(view, { get } as unknown as ProxyHandler<Cache>), {
    prefix: "",
  });
  await new Handler({} as never).set("/about", { kind: "APP_PAGE", html: "x" } as never, {} as never);
  return Math.round(((await view.getEntry("page:/about"))!.expiresAt! - Date.now()) / 3_600_000);
}

describe.each(Object.entries(WRAPPERS))("Behind a proxy that %s,", (_title, get) => {
  test("a page is kept for 30 days", async () => expect(await hoursOfPage(get, undefined)).toBe(720));

  test("a page is kept for the cache's default TTL", async () =>
    expect(await hoursOfPage(get, "2h")).toBe(2));
});

test("A page is kept for 30 days behind a proxy that refuses all but the public methods", async () => {
  const get: Get = (cache, name) => {
    if (name === "then" || typeof cache[name] === "function") return bound(cache, cache[name]);
    throw new TypeError("not a method");
  };

  expect(await hoursOfPage(get, undefined)).toBe(720);
});
