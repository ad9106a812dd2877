// Records the replies of a real Redis to the requests in `test/support/fixtures/golden`, in RESP2 and RESP3.
// Run it after adding a request there, or a script to `script-probes.ts`.
//
// usage: npx tsx test/support/redis-suite/record-replies.ts      (needs redis-server 7.0 on the path)
//
// A `null` reply is kept. It marks a deliberate difference from Redis, which `redis-server.test.ts` explains.

import { readFileSync, writeFileSync } from "node:fs";
import { RawRedis } from "../raw-redis.ts";
import { withRealRedis } from "./real-redis.ts";
import { type ProbeResult, runProbes } from "./run-probes.ts";
import { scriptProbes } from "./script-probes.ts";

type Reply = readonly [request: string, reply: string | null];

const GOLDEN = new URL("../fixtures/golden/", import.meta.url);

/** @param name The golden file of requests and RESP2 replies. RESP3 replies go to a second file. */
async function record(name: string, address: string, protocol: 2 | 3): Promise<void> {
  const requests = JSON.parse(readFileSync(new URL(`${name}.json`, GOLDEN), "utf8")) as readonly Reply[];
  const redis = await RawRedis.open(address);
  await redis.ask("flushall");
  await redis.ask(`hello ${protocol}`);
  const replies: Reply[] = [];
  for (const [line, old] of requests) {
    const reply = await redis.ask(line);
    replies.push([line, old === null ? null : reply]);
  }
  redis.close();
  const lines = replies.map((reply) => `  [${reply.map((part) => JSON.stringify(part)).join(", ")}]`);
  const file = protocol === 2 ? `${name}.json` : `${name}-3.json`;
  writeFileSync(new URL(file, GOLDEN), `[\n${lines.join(",\n")}\n]\n`);
}

/**
 * Records the hand-written scripts and a few generated ones per group. `compare-scripts.ts` runs thousands.
 */
async function recordProbes(address: string): Promise<void> {
  const groups: Record<string, ProbeResult[]> = {};
  for (const [group, scripts] of Object.entries(scriptProbes({ count: 15, seed: 1 })))
    groups[group] = await runProbes(address, scripts);
  writeFileSync(new URL("redis-script-probes.json", GOLDEN), `${JSON.stringify(groups, undefined, 2)}\n`);
}

await withRealRedis(async (address) => {
  for (const name of ["redis-replies", "redis-scripts"]) {
    await record(name, address, 2);
    await record(name, address, 3);
  }
  await recordProbes(address);
});
