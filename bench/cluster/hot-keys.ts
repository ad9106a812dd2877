// How many calls on heavily contended keys fail while nodes restart?
//
// Eighteen callers update eight values and eight counters, with the default timeout. Meanwhile each of five
// nodes in turn is killed or stopped, and restarted. Ideal: no call fails.
//
// Run with `npm run bench -- hot-keys [COMMAND]`. To test another build's nodes, pass its
// dist/src/cli/main.js as COMMAND.

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Cache, connect } from "../../src/index.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";
import { commandFile } from "../../src/local/node-process.ts";

const CALLERS = 18;
const KEYS = 8;
const RESTARTS = 10;
const CALLS: readonly ((cache: Cache, key: number) => Promise<unknown>)[] = [
  (cache, key) => cache.set(`r${key}`, key),
  (cache, key) => cache.set(`r${key}`, -key),
  (cache, key) => cache.set(`r${key}`, key, { ifAbsent: true }),
  (cache, key) => cache.delete(`r${key}`),
  (cache, key) => cache.get(`r${key}`, { read: "quorum" }),
  (cache, key) => cache.increment(`c${key}`),
];

const cluster = await LocalCluster.start({
  stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-hot-keys-")),
  nodes: 5,
  basePort: 0,
  nodeArguments: [],
  command: process.argv[2] ?? commandFile(),
});
const tally = { calls: 0, failed: 0, slow: 0 };
const stopping = new AbortController();

async function callUntilStopped(cache: Cache): Promise<void> {
  while (!stopping.signal.aborted) {
    const call = CALLS[Math.floor(Math.random() * CALLS.length)]!; // the index is in range
    const startedMs = performance.now();
    await call(cache, Math.floor(Math.random() * KEYS)).catch(() => tally.failed++);
    tally.calls++;
    if (performance.now() - startedMs > 500) tally.slow++;
    await sleep(4);
  }
}

try {
  await cluster.untilSafe();
  const url = `ringhold://${cluster.nodes().map(({ address }) => address)}`;
  const caches = await Promise.all([connect(url), connect(url), connect(url)]);
  const callers = caches.flatMap((cache) =>
    Array.from({ length: CALLERS / caches.length }, () => callUntilStopped(cache)),
  );
  await sleep(4_000);
  for (let round = 0; round < RESTARTS; round++) {
    const { name } = cluster.nodes()[round % 5]!; // the cluster has five nodes
    await (round % 2 === 0 ? cluster.kill(name) : cluster.stopNode(name));
    await sleep(700);
    await cluster.restart(name);
    await sleep(7_000);
  }
  stopping.abort();
  await Promise.all(callers);
  await Promise.all(caches.map((cache) => cache.close()));
  console.log(`${tally.calls} calls, ${tally.failed} failed, ${tally.slow} took more than 500 ms`);
} finally {
  stopping.abort();
  await cluster.destroy();
}
