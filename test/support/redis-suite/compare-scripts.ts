// Compares a node with a real redis-server on the scripts of `script-probes.ts`, in RESP2 and RESP3, and
// prints how many differ. Exits with 1 if one does.
//
// usage: npx tsx test/support/redis-suite/compare-scripts.ts [--count 2000] [--seed 1] [--redis HOST:PORT]
//
// --count is the number of generated scripts in each group. --redis names a running node, of another build
// for instance; without it a node is started from the sources.

import { parseArgs } from "node:util";
import { start, stopNodes } from "../redis-nodes.ts";
import { withRealRedis } from "./real-redis.ts";
import { runProbes } from "./run-probes.ts";
import { scriptProbes } from "./script-probes.ts";

/** The maximum number of differences printed for each group of scripts. */
const SHOWN_MAX = 10;

const { values } = parseArgs({
  options: {
    count: { type: "string", default: "2000" },
    seed: { type: "string", default: "1" },
    redis: { type: "string" },
  },
});
const groups = scriptProbes({ count: Number(values.count), seed: Number(values.seed) });
const address = values.redis ?? (await start()).redisAddress!;
let [total, differingTotal] = [0, 0];
await withRealRedis(async (real) => {
  for (const [group, scripts] of Object.entries(groups)) {
    const [expected, actual] = await Promise.all([runProbes(real, scripts), runProbes(address, scripts)]);
    const differing = expected
      .map((result, index) => ({ redis: JSON.stringify(result), node: JSON.stringify(actual[index]) }))
      .filter(({ redis, node }) => redis !== node);
    console.log(`${group}: ${differing.length} of ${scripts.length} differ`);
    for (const { redis, node } of differing.slice(0, SHOWN_MAX))
      console.log(`  redis ${redis.slice(0, 400)}\n  node  ${node.slice(0, 400)}`);
    total += scripts.length;
    differingTotal += differing.length;
  }
}).finally(stopNodes);
console.log(`all: ${differingTotal} of ${total} differ`);
process.exitCode = differingTotal === 0 ? 0 : 1;
