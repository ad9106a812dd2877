// A test cluster that loses a node, and is left running. Prints "ok" if the key survives.

import assert from "node:assert/strict";
import { startCluster } from "ringhold/testing";

const cluster = await startCluster({ nodes: 3 });
const cache = await cluster.connect({ timeout: 60_000 });
await cache.set("key", "value");
await cluster.kill("node-1");
assert.equal(await cache.get("key"), "value");
console.log("ok");
