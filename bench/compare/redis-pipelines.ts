// What does it cost to keep the order of a Redis pipeline on three nodes?
//
// redis-benchmark alternates between a default cluster and one with `--redis-unordered`. It prints requests
// per second and the nodes' CPU time per request, for every round. Ideal: equal results.
//
// Needs Linux, for /proc, and redis-benchmark. Run with `npm run bench -- redis-pipelines [ROUNDS]`.

import { execFileSync } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { cpus, tmpdir } from "node:os";
import { join } from "node:path";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { requireRedis } from "../../src/benchmarks/peers/find-redis-server.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";

const { benchmark } = requireRedis();
const ROUNDS = Number(process.argv[2] ?? 3);
const REQUESTS = 32_000;
const RUNS = ["set -c 50 -P 16", "set -c 1 -P 1000", "set -c 1 -P 16", "get -c 50 -P 16", "get -c 1 -P 1000"];

function measure(cluster: LocalCluster, run: string): string {
  const pids = cluster.nodes().map(({ pid }) => pid!);
  const port = cluster.nodes()[0]!.redisAddress!.split(":")[1];
  const [startMs, startMicros] = [performance.now(), cpuMicrosOf(pids)];
  execFileSync(benchmark, `-p ${port} -n ${REQUESTS} -r 100000 -q -t ${run}`.split(" "));
  const rate = Math.round((1_000 * REQUESTS) / (performance.now() - startMs));
  return `${rate}/s ${((cpuMicrosOf(pids) - startMicros) / REQUESTS).toFixed(1)} us`.padEnd(22);
}

console.log(`${cpus()[0]?.model}, ${cpus().length} cores, Node ${process.version}; ordered, then unordered`);
const clusters: LocalCluster[] = [];
try {
  for (const nodeArguments of [[], ["--redis-unordered"]]) {
    const stateDirectory = mkdtempSync(join(tmpdir(), "ringhold-bench-"));
    clusters.push(
      await LocalCluster.start({ stateDirectory, nodes: 3, basePort: 0, redisBasePort: 0, nodeArguments }),
    );
    await clusters.at(-1)!.untilSafe();
  }
  for (let round = 0; round < ROUNDS; round++)
    for (const run of RUNS) console.log(run.padEnd(20), ...clusters.map((cluster) => measure(cluster, run)));
} finally {
  for (const cluster of clusters) await cluster.destroy();
}
