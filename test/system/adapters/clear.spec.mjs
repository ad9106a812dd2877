// What the adapters' `clear()` does to locks, and its refusal without a prefix.

import { connect } from "ringhold";
import { ringholdDriver } from "ringhold/bentocache";
import { KeyvRinghold } from "ringhold/keyv";
import unstorageDriver from "ringhold/unstorage";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { AWKWARD_KEYS } from "./support.mjs";

const root = await connect(process.env.RINGHOLD_URL);
afterAll(() => root.close());

describe.each([
  // NestJS gives Keyv 5 an undefined namespace, which Keyv assigns to the store.
  ["KeyvRinghold", (cache, namespace) => Object.assign(new KeyvRinghold(cache), { namespace })],
  ["The bentocache driver", (cache, prefix) => ringholdDriver({}).factory({ cache, prefix })],
  [
    "The unstorage driver",
    (cache, base) => {
      const { getItem, setItem, clear } = unstorageDriver({ cache, base });
      return { get: getItem, set: setItem, clear };
    },
  ],
])("%s", (_name, storeOf) => {
  test("refuses to clear without a prefix or a view", async () => {
    await root.set("sess:ada", "session");

    await expect(storeOf(root).clear()).rejects.toMatchObject({ code: "ERR_INVALID_OPTION" });

    expect(await root.has("sess:ada")).toBe(true);
  });

  test.each([
    ["a view", root.view("shop:"), undefined],
    ["the prefix of locks", root, "lock"],
    ["its own prefix", root, "own"],
  ])("clears its entries but no lock with %s", async (_what, cache, prefix) => {
    const holders = [cache, cache.view("jobs:")];
    for (const holder of holders) {
      const lock = await holder.lock("report");
      onTestFinished(() => lock.release());
    }
    const store = storeOf(cache, prefix);
    const keys = ["lock:ordinary", ...AWKWARD_KEYS, ...Array.from({ length: 120 }, (_, index) => `${index}`)];
    await Promise.all(keys.map((key) => store.set(key, "value")));

    await store.clear();

    expect(await Promise.all(keys.map((key) => store.get(key)))).not.toContain("value");
    for (const holder of holders)
      await expect(holder.lock("report", { wait: 0 })).rejects.toMatchObject({ code: "ERR_LOCKED" });
  });
});
