// `npm run fuzz [-- --frames N --seed S --only PART]` runs the full fuzz suite against a new node process.
// The parts are client frames, HTTP, SDK arguments, the state machine alone, the Redis server, and messages
// from a hostile member. It prints one JSON line per part, with the seed that reproduces it, and exits with 1
// if any part failed.

import { parseArgs } from "node:util";
import { startNodeProcess } from "../../../cluster/node-process.ts";
import { connect } from "../../../src/index.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { residentBytesOf } from "../../../src/io/os/os-process.ts";
import { httpGet } from "../../../src/local/node-http.ts";
import { fuzzArguments } from "./arguments.ts";
import { fuzzClientCore, fuzzPeerCore } from "./core.ts";
import { fuzzDecoder, fuzzFrames } from "./frames.ts";
import { fuzzHttp } from "./http.ts";
import { fuzz as fuzzRedis } from "./redis-fuzz.ts";

const { values } = parseArgs({
  options: {
    frames: { type: "string", default: "100000" },
    seed: { type: "string", default: "1" },
    only: { type: "string", default: "" },
  },
});
const seed = Number(values.seed);
const frames = Number(values.frames);

/** Memory growth beyond this limit, which leaves room for the stored entries, counts as a leak. */
const GROWTH_BYTES_MAX = 256 * 2 ** 20;

const flags = ["--redis", "127.0.0.1:0", "--memory", "64mb", "--replicas", "1"];
const node = await startNodeProcess(flags);
const { address } = node;
let hasEnded = false;
node.child.once("exit", () => {
  hasEnded = true;
});
const { genesisId: clusterId } = JSON.parse((await httpGet(address, "/status")).body) as {
  genesisId: string;
};
const rss = () => residentBytesOf(node.pid);
const startBytes = rss();
const cache = await connect(`ringhold://${address}`, { timeout: 5_000 });
let asked = 0;

/** Checks that a normal set and get of a new key still work. Returns a description of any problem. */
async function honest(): Promise<string | undefined> {
  const key = `honest:${asked++}`;
  try {
    await cache.set(key, asked);
    const value = await cache.get(key);
    return value === asked ? undefined : `${key} is ${String(value)}`;
  } catch (error) {
    return String(error);
  }
}

/**
 * Checks only /healthz. An authenticated hostile member can disrupt the cluster, but must not crash a node.
 */
async function isAlive(): Promise<string | undefined> {
  const answer = await httpGet(address, "/healthz", { timeoutMs: 5_000 });
  return answer.status === 200 ? undefined : `/healthz ${answer.status}`;
}

let isGood = true;
async function part(name: string, run: () => Promise<{ readonly wrong: readonly string[] }>): Promise<void> {
  if (!name.includes(values.only)) return;
  const startMs = performance.now();
  const report = await run();
  const growthBytes = rss() - startBytes;
  isGood &&= report.wrong.length === 0 && !hasEnded && growthBytes < GROWTH_BYTES_MAX;
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const line = {
    part: name,
    seed,
    ...report,
    growthMb: Math.round(growthBytes / 2 ** 20),
    seconds,
    hasEnded,
  };
  process.stdout.write(`${JSON.stringify(line)}\n`);
}

const hashes = await loadHashes();
await part("decoder", async () => ({ ...fuzzDecoder(seed, 10 * frames), wrong: [] }));
await part("client frames", () => fuzzFrames({ address, path: "client", seed, frames, clusterId, honest }));
await part("http", () => fuzzHttp(address, seed, Math.ceil(frames / 20)));
await part("sdk arguments", () => fuzzArguments(cache, seed, Math.ceil(frames / 10)));
await part("redis server", () =>
  fuzzRedis({ port: Number(node.redisAddress!.split(":")[1]), seed, requests: frames, rss }),
);
await part("core, clients", async () => ({ wrong: fuzzClientCore(hashes, seed, Math.ceil(frames / 200)) }));
await part("core, members", async () => {
  fuzzPeerCore(hashes, seed, Math.ceil(frames / 500));
  return { wrong: [] };
});
for (const path of ["peer", "gossip"] as const) {
  await part(`${path} frames`, () =>
    fuzzFrames({ address, path, seed, frames: Math.ceil(frames / 2), clusterId, honest: isAlive }),
  );
}
await cache.close();
await node.kill();
process.exitCode = isGood ? 0 : 1;
