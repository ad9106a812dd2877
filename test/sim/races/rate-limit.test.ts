// `rateLimit` through the whole SDK on virtual time.

import { expect, test } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import type { RateLimitOptions } from "../../../src/client/calls/rate-limit.ts";
import { budget } from "../../support/budget.ts";
import { sleep } from "../virtual/timers.ts";
import { startScene } from "./client-scene.ts";

const range = (length: number) => Array.from({ length }, (_, index) => index);

test("rateLimit allows the burst, then one call after retryAfterMs, and forgets a full bucket", async () => {
  const { own } = await startScene();

  await own(async (cache) => {
    const take = (cost = 1) => cache.rateLimit("k", { limit: 3, per: "10s", burst: 2, cost });
    expect([await take(0), await cache.has("k")]).toEqual([
      { allowed: true, remaining: 2, retryAfterMs: 0 },
      false,
    ]);
    expect(await take(3)).toEqual({ allowed: false, remaining: 2, retryAfterMs: Number.POSITIVE_INFINITY });
    const [first, second, third] = await Promise.all([take(), take(), take()]);
    expect([first.remaining, second.remaining, third.allowed]).toEqual([1, 0, false]);

    await sleep(third.retryAfterMs - 100);
    expect((await take()).allowed).toBe(false);
    await sleep(100);
    expect([(await take()).allowed, (await take()).allowed]).toEqual([true, false]);
    await sleep(6_500);
    expect(await cache.has("k")).toBe(true);
    await sleep(200);
    expect(await cache.has("k")).toBe(false);
  });
});

test("rateLimit keeps two periods on one key apart, and delete resets both", async () => {
  const { own } = await startScene();

  await own(async (cache) => {
    const isAllowed = async () =>
      (await cache.rateLimit("k", { limit: 20, per: "1s" })).allowed &&
      (await cache.rateLimit("k", { limit: 5, per: "15m" })).allowed;
    const allowed: boolean[] = [];
    for (const _ of range(30)) allowed.push(await sleep(150).then(isAllowed));
    expect(allowed).toEqual(range(30).map((index) => index < 5));

    await cache.delete("k");
    expect((await cache.rateLimit("k", { limit: 20, per: "1s" })).remaining).toBe(19);
    expect((await cache.rateLimit("k", { limit: 5, per: "15m" })).remaining).toBe(4);
  });
});

test("a bucket takes a view's prefix and tags, but not its TTL or pinning, and is evicted last", async () => {
  const { own } = await startScene();

  await own(async (cache) => {
    const view = cache.view("v:", { ttl: 1_000, staleFor: "1h", pinned: true, tags: ["t"] });
    await view.rateLimit("k", { limit: 1, per: "1m" });
    await sleep(5_000);

    const entry = await cache.getEntry("v:k");
    expect(entry).toMatchObject({ value: expect.stringMatching(/^bucket:/), tags: ["t"], evictLast: true });
    expect(entry?.pinned).toBeUndefined();
  });
});

test.each<[string, unknown]>([
  ["limit", undefined],
  ["limit", { limit: 0, per: 1 }],
  ["limit", { limit: 1.5, per: 1 }],
  ["limit", { limit: "1", per: 1 }],
  ["per", { limit: 1 }],
  ["per", { limit: 1, per: Number.POSITIVE_INFINITY }],
  ["burst", { limit: 1, per: 1, burst: 0 }],
  ["cost", { limit: 1, per: 1, cost: -1 }],
  ["cost", { limit: 1, per: 1, cost: Number.NaN }],
  ["ttl", { limit: 1, per: 1, ttl: 1 }],
])("rateLimit names the argument %s when it refuses %j", async (argument, options) => {
  const { own } = await startScene();

  const error = await own((cache) =>
    cache.rateLimit("k", options as RateLimitOptions).catch((error) => error),
  );

  expect(error).toMatchObject({
    code: "ERR_INVALID_ARGUMENT",
    details: { argument, operation: "rateLimit" },
  });
});

test.each(range(budget(6, 1)))(
  "two clients get each token once when a node is killed, seed %i",
  async (seed) => {
    const { world, own, other } = await startScene({ seed, nodes: 3 + (seed % 2) });
    const crowd = async (cache: Cache) => {
      const left: number[] = [];
      const caller = async () => {
        for (const _ of range(40)) {
          const { allowed, remaining } = await cache.rateLimit("k", { limit: 1, per: "1d", burst: 1_000 });
          if (allowed) left.push(remaining);
        }
      };
      await Promise.all(range(16).map(caller));
      return left;
    };
    const [first] = await own(async (cache) => cache.locate("k").replicas);
    world.queue.after(10 + seed, () => world.crash(first!));

    const [begun] = await other(async (cache) => [crowd(cache)]);
    const left = [...(await own(crowd)), ...(await other(() => begun!))];

    expect(left.sort((a, b) => a - b)).toEqual(range(1_000));
  },
);

test("rateLimit calls on one key share writes when invalidations of other tags lie between them", async () => {
  const { own, msOf } = await startScene();
  const burst = (cache: Cache, key: string, tagOf: (index: number) => string) =>
    Promise.all(
      range(1_000).map(async (index) => {
        if (index % 5 === 0) cache.invalidateTags(tagOf(index)).catch(() => undefined);
        return (await cache.rateLimit(key, { limit: 100, per: "1h" })).allowed;
      }),
    );
  await own((cache) => cache.view("v:", { tags: ["own"] }).rateLimit("k", { limit: 100, per: "1h" }));

  const tookMs = await msOf(async () => {
    expect(await own((cache) => burst(cache, "k", String))).toEqual(range(1_000).map((index) => index < 100));
  });
  const reset = await own((cache) => burst(cache, "v:k", (index) => (index === 500 ? "own" : "other")));

  expect(tookMs).toBeLessThan(100);
  expect(reset).toEqual(range(1_000).map((index) => index < 99 || (index >= 500 && index < 600)));
});
