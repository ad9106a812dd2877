// Checks the newer features during a rolling upgrade. Until the last node is upgraded, they must fail with an
// error that names the outdated nodes. Features that the client can provide alone must work throughout.

import { expect } from "vitest";
import type { Cache } from "../../../src/index.ts";
import type { Release } from "./released.ts";

/** Calls that work only when every node supports them. */
const CALLS = {
  "a pinned value": (cache: Cache) => cache.set("pinned", "value", { pinned: true }),
  "a pinned counter": (cache: Cache) => cache.increment("pinned counter", 1, { pinned: true }),
  "a change of a hash": (cache: Cache) => cache.hash("hash").increment("changes"),
  "a value with tags": (cache: Cache) => cache.set("tagged", "value", { tags: ["group"] }),
  "an invalidation": (cache: Cache) => cache.invalidateTags(["group"]),
  "a transaction": (cache: Cache) =>
    cache.transaction(async (tx) => {
      await tx.increment("accounts/a", -1);
      await tx.increment("accounts/b", 1);
    }),
} as const;

/** The names of the `CALLS` that each release does not support. */
const NEWER_THAN: Record<Release, readonly string[]> = {
  "0.1.0": Object.keys(CALLS),
  "0.2.0": ["a pinned value", "a pinned counter", "a change of a hash"],
  "0.3.0": [],
  "0.4.0": [],
  "0.5.0": [],
  "0.6.0": [],
  "0.7.0": [],
  "0.8.0": [],
  "0.9.0": [],
};

/** Expects the calls that `release` lacks to fail. `missing` matches the outdated node in each error. */
export async function expectOff(cache: Cache, missing: RegExp, release: Release): Promise<void> {
  for (const [what, call] of Object.entries(CALLS)) {
    if (!NEWER_THAN[release].includes(what)) continue;
    const error = await call(cache).then(
      () => `${what} was possible`,
      (reason: unknown) => reason,
    );
    expect(error, what).toMatchObject({ code: "ERR_UNSUPPORTED", message: expect.stringMatching(missing) });
  }
  await expectUsable(cache);
}

/** Expects all newer features to work, once every node is upgraded. It leaves the key `tagged` set. */
export async function expectOn(cache: Cache): Promise<void> {
  await CALLS["a pinned value"](cache);
  await CALLS["a pinned counter"](cache);
  await CALLS["a change of a hash"](cache);
  expect(await cache.getEntry("pinned")).toMatchObject({ value: "value", pinned: true });
  await CALLS["a value with tags"](cache);
  expect(await cache.get("tagged")).toBe("value");
  await CALLS["an invalidation"](cache);
  expect(await cache.get("tagged")).toBeUndefined();
  const [a, b] = await cache.getMany<number>(["accounts/a", "accounts/b"]);
  await CALLS["a transaction"](cache);
  expect(await cache.getMany(["accounts/a", "accounts/b"])).toEqual([(a ?? 0) - 1, (b ?? 0) + 1]);
  await CALLS["a value with tags"](cache);
  await expectUsable(cache);
}

/** Expects the newer features that need no support from the nodes to work, even during an upgrade. */
async function expectUsable(cache: Cache): Promise<void> {
  // Several keys, so that old and new nodes coordinate.
  for (let index = 0; index < 8; index++) {
    const { expiresAt } = await cache.increment(`window ${index}`, 1, { ttl: "1h", withExpiry: true });
    expect(expiresAt).toBeGreaterThan(Date.now() + 1_800_000);
    const [key, value] = [`large ${index}`, "x".repeat(5_000)];
    await cache.set(key, value);
    await cache.touch(key, "1h");
    expect(await cache.get(key, { read: "quorum" })).toBe(value);
  }
  const key = `loaded/${performance.now()}`;
  // Retried, because a loaded value is not guaranteed to be cached on the first attempt.
  const keep = async () => {
    expect(await cache.getOrSet(key, () => "loaded", { ttl: "1h" })).toBe("loaded");
    return cache.get(key);
  };
  await expect.poll(keep, { timeout: 20_000 }).toBe("loaded");
  const lock = await cache.lock("job", { wait: "20s", lease: "60s" });
  await expect(cache.lock("job", { wait: 0 })).rejects.toMatchObject({ code: "ERR_LOCKED" });
  await lock.release();
}
