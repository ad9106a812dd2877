// How much CPU time do the nodes spend on an invalidation, and on the increments that it must not miss?
//
// Ten callers take turns between clusters of three nodes: this build's, and one for each built checkout that
// is named as a baseline. Ideal: equal costs, whether or not a counter has a tag. Needs Linux.
//
// Run with `npm run bench -- invalidation [FOLDER...]`.

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { type Cache, connect } from "../../src/index.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";
import { packageFolder } from "../../src/local/package-folder.ts";
import { median } from "../lib/median.ts";

/** A round for warming up comes first. */
const ROUNDS = 5;
const CALLS = 1_000;
const CALLERS = 10;

type Call = (cache: Cache, index: number) => Promise<unknown>;

const WAYS: Readonly<Record<string, Call>> = {
  increment: (cache, index) => cache.increment(`plain:${index % 100}`),
  "increment, tagged": (cache, index) =>
    cache.view("tagged:", { tags: ["kept"] }).increment(`${index % 100}`),
  invalidateTags: (cache, index) => cache.invalidateTags(`tag:${index}`),
  "view.clear": (cache, index) => cache.view(`view:${index}:`).clear(),
};

async function microsPerCall(cluster: LocalCluster, call: Call): Promise<number> {
  await using cache = await connect(cluster.url(), { timeout: 15_000 });
  const pids = cluster.nodes().flatMap(({ pid }) => pid ?? []);
  const before = cpuMicrosOf(pids);
  for (let index = 0; index < CALLS; index += CALLERS)
    await Promise.all(Array.from({ length: CALLERS }, (_, caller) => call(cache, index + caller)));
  return (cpuMicrosOf(pids) - before) / CALLS;
}

const folders = [packageFolder(), ...process.argv.slice(2)];
const clusters: LocalCluster[] = [];
try {
  for (const folder of folders) {
    const command = join(folder, "dist", "src", "cli", "main.js");
    const stateDirectory = mkdtempSync(join(tmpdir(), "ringhold-removals-"));
    clusters.push(await LocalCluster.start({ stateDirectory, nodes: 3, basePort: 0, command }));
  }
  for (const [name, call] of Object.entries(WAYS)) {
    const results = clusters.map((): number[] => []);
    for (let round = 0; round <= ROUNDS; round++)
      for (const [index, cluster] of clusters.entries())
        results[index]!.push(await microsPerCall(cluster, call));
    for (const [index, [, ...micros]] of results.entries())
      console.log(`${name.padEnd(18)} ${median(micros)} µs a call (${micros.join(", ")})  ${folders[index]}`);
  }
} finally {
  for (const cluster of clusters) await cluster.destroy();
}
