// How long does a test wait for `startCluster`? Starts three nodes five times, until every key has all
// copies. Baseline: starting a Node.js process that does nothing, of which a cluster needs four.

import { execFileSync } from "node:child_process";
import { startCluster } from "../../src/testing/index.ts";

const ROUNDS = 5;

for (let round = 0; round < ROUNDS; round++) {
  const startMs = performance.now();
  const cluster = await startCluster({ nodes: 3 });
  const readyMs = performance.now();
  await cluster.stop();
  const stoppedMs = performance.now();
  execFileSync(process.execPath, ["-e", ""]);
  const [start, stop, empty] = [readyMs - startMs, stoppedMs - readyMs, performance.now() - stoppedMs].map(
    Math.round,
  );
  console.log(`start ${start} ms, stop ${stop} ms; an empty process ${empty} ms`);
}
