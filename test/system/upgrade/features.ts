// Uses each kind of feature once. A rolling upgrade calls this with every mix of releases.

import { expect } from "vitest";
import type { Cache } from "../../../src/index.ts";
import { byKey } from "../../support/by-key.ts";

export async function expectFeaturesToWork(cache: Cache): Promise<void> {
  await cache.set("pinned", "value", { pinned: true });
  expect(await cache.getEntry("pinned")).toMatchObject({ value: "value", pinned: true });
  const { changes = 0 } = await cache.hash<{ changes: number }>("hash").getAll({ read: "quorum" });
  expect(await cache.hash("hash").increment("changes")).toBe(changes + 1);
  await cache.set("tagged", "value", { tags: ["group"] });
  expect(await cache.get("tagged")).toBe("value");
  await cache.invalidateTags(["group"]);
  expect(await cache.get("tagged")).toBeUndefined();
  const [a, b] = await cache.getMany<number>(["accounts/a", "accounts/b"]);
  await cache.transaction(async (tx) => {
    await tx.increment("accounts/a", -1);
    await tx.increment("accounts/b", 1);
  });
  expect(await cache.getMany(["accounts/a", "accounts/b"])).toEqual([(a ?? 0) - 1, (b ?? 0) + 1]);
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
  const [one, other] = [cache.namespace(key), cache.namespace(`${key}2`)];
  for (const tenant of [one, other]) await tenant.set("a", "set", { tags: ["group"] });
  await one.invalidateTags("group");
  const list = (tenant: Cache) =>
    tenant.getOrSetMany(
      ["a", "b"],
      byKey((keys) => keys),
    );
  expect([await list(one), await list(other)]).toEqual([
    ["a", "b"],
    ["set", "b"],
  ]);
  const lock = await cache.lock("job", { wait: "20s", lease: "60s" });
  await expect(cache.lock("job", { wait: 0 })).rejects.toMatchObject({ code: "ERR_LOCKED" });
  await lock.release();
}
