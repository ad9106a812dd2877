// What does exactness cost a counter that nobody else changes? One caller increments, in turns, on three
// nodes of this build and on three of the release before, whose counters could lose changes.
// Ideal: the same time, for both take one round trip between the nodes.
//
// Run with `npm run build && npx tsx bench/quiet-counter.ts FOLDER`, where that release is built:
// `npm run test:upgrade` leaves it in `.tools/released-*`.

import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { type Servers, startRingholdNodes } from "../src/benchmarks/peers/servers.ts";
import type { Cache, connect } from "../src/index.ts";
import { median, timeLone } from "./median.ts";

const releaseFolder = process.argv[2];
if (releaseFolder === undefined) throw new Error("Name the folder of the release to compare with");

const ROUNDS = 40;
const CALLS = 250;

let lastKey = 0;
const KEYS = { "the same key": () => "counter", "a new key": () => `counter:${++lastKey}` };

const clusters: Servers[] = [];

/** Nodes and a client of the package in that folder. */
async function start(folder: string): Promise<Cache> {
  const cluster = await startRingholdNodes(3, [], join(folder, "dist/src/cli/main.js"));
  clusters.push(cluster);
  const library: { connect: typeof connect } = createRequire(join(folder, "package.json"))("ringhold");
  return library.connect(`ringhold://${cluster.addresses[0]}`);
}

try {
  await using released = await start(resolve(releaseFolder));
  await using present = await start(join(import.meta.dirname, ".."));
  for (const [name, keyOf] of Object.entries(KEYS)) {
    const before: number[] = [];
    const now: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      before.push(await timeLone(CALLS, () => released.increment(keyOf())));
      now.push(await timeLone(CALLS, () => present.increment(keyOf())));
    }
    const [beforeMs, nowMs] = [median(before), median(now)];
    console.log(
      `${name}: ${nowMs.toFixed(3)} ms, the release before ${beforeMs.toFixed(3)} ms:`,
      `${(nowMs / beforeMs).toFixed(2)} times`,
    );
  }
} finally {
  for (const cluster of clusters) await cluster.stop();
}
