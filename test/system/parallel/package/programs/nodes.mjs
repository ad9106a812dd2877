// Three embedded nodes, of which one stops. Runs on Node.js, Bun and Deno, and prints "ok" if every check
// holds.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { startNode } from "ringhold";

const options = { listen: "127.0.0.1:0", memory: "32mb", logLevel: "silent", readyTimeout: 120_000 };
const first = await startNode({ ...options, redis: "127.0.0.1:0" });
const others = await Promise.all([2, 3].map(() => startNode({ ...options, join: first.url })));
const cache = first.cache({ timeout: 60_000 });

const values = [10, 5_000, 1_000_000].map((size) => "x".repeat(size));
for (const value of values) await cache.set(`key:${value.length}`, value, { write: "all" });
await others[0].stop();
for (const value of values) assert.ok((await cache.get(`key:${value.length}`, { read: "quorum" })) === value);

const [host, port] = first.redisAddress.split(":");
const redis = connect(Number(port), host);
redis.write('EVAL "return 6 * 7" 0\r\n');
assert.equal(String((await once(redis, "data"))[0]), ":42\r\n");
redis.destroy();
assert.equal((await fetch(`${first.url.replace("ringhold", "http")}/healthz`)).status, 200);

await Promise.all([first.stop(), others[1].stop()]);
console.log("ok");
