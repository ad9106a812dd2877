// Tests the current @keyv/redis, unmodified, against a node's Redis port. keyv-suite.spec.mjs tests the
// previous major version.

import KeyvRedis from "@keyv/redis";
import Keyv from "keyv";
import { expect, onTestFinished, test } from "vitest";

function newKeyv(namespace) {
  const store = new KeyvRedis(`redis://${process.env.REDIS_ADDRESSES.split(",").at(-1)}`);
  const keyv = new Keyv({ store, namespace });
  onTestFinished(() => keyv.disconnect());
  return keyv;
}

test("@keyv/redis stores, lists, deletes and clears within its namespace", async () => {
  const [users, others] = [newKeyv("users"), newKeyv("others")];
  await others.set("a", "other");
  await users.set("a", 1, 60_000);
  await users.setMany([
    { key: "b", value: 2, ttl: 60_000 },
    { key: "c", value: 3 },
  ]);

  expect(await users.getMany(["a", "b", "none"])).toEqual([1, 2, undefined]);
  expect(await users.delete("c")).toBe(true);
  const entries = [];
  for await (const entry of users.iterator()) entries.push(entry);
  expect(Object.fromEntries(entries)).toEqual({ a: 1, b: 2 });
  await users.clear();
  expect([await users.get("a"), await others.get("a")]).toEqual([undefined, "other"]);
});
