// A client of the cluster in CLUSTER_URL. Runs on Node.js, Bun and Deno, and prints "ok" if every check
// holds.

import assert from "node:assert/strict";
import process from "node:process";
import { CacheError, connect } from "ringhold";

const { CLUSTER_URL, CLOSED, CA } = process.env;
const options = { timeout: 60_000, ...(CA && { tls: { ca: CA } }) };
const cache = await connect(CLUSTER_URL, { ...options, near: true });

// Sizes on both sides of the limits for short frames, socket reads and pooled buffers.
for (const size of [0, 100, 5_000, 70_000, 1_000_000]) {
  const bytes = Uint8Array.from({ length: size }, (_, index) => index % 251);
  await cache.set("bytes", bytes);
  assert.equal(Buffer.compare(await cache.get("bytes", { near: false }), bytes), 0);
}
const value = { text: "grüß 🙂", date: new Date(1), map: new Map([[1, new Set([2n])]]) };
await cache.set("value", value);
assert.deepEqual(await cache.get("value"), value);

await cache.delete("counter");
const counts = await Promise.all(Array.from({ length: 200 }, () => cache.increment("counter")));
assert.equal(new Set(counts).size, 200);
assert.equal(await cache.getOrSet(`loaded:${process.pid}`, async () => 7), 7);
await (await cache.lock(`lock:${process.pid}`)).release();
await cache.close();

const failureOf = (url, given) => connect(url, given).then(assert.fail, (error) => error);
assert.equal((await failureOf(CLUSTER_URL.replace("@", "wrong@"), options)).code, "ERR_UNAUTHORIZED");
const unreachable = await failureOf(CLOSED, { connectTimeout: 50 });
assert.ok(unreachable instanceof CacheError);
assert.equal(unreachable.code, "ERR_UNREACHABLE");
console.log("ok");
