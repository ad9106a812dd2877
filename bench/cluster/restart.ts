// How fast does a cluster restart from snapshots, and how much is sent to a returning node?
//
// First, the whole cluster restarts. Goal: 15 s for a million keys on two cores. Ideal: the time needed to
// read the snapshot files.
//
// Then one node is stopped during writes, and restarted. The entries sent to it, by copying or hinted
// handoff, are compared with its share of the keys written meanwhile. Goal: a ratio of 1.2. Ideal: 1.
//
// Run with `npm run bench -- restart [--keys 1000000] [--away 60] [--rate 500]`.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { type Cache, connect } from "../../src/index.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";
import { httpGet } from "../../src/local/node-http.ts";
import { callAtRate } from "../lib/call-at-rate.ts";

const { values: args } = parseArgs({
  options: {
    keys: { type: "string", default: "1000000" },
    away: { type: "string", default: "60" },
    rate: { type: "string", default: "500" },
  },
});
const KEYS = Number(args.keys);
const AWAY_MS = Number(args.away) * 1_000;
const BATCH = 2_000;
const OUTSTANDING = 4;
const VALUE = "x".repeat(100);
const SLOTS = 16_384;

const folder = mkdtempSync(join(tmpdir(), "ringhold-bench-"));
const keyOf = (index: number) => `some:kind:of:key:${1_000_000 + index}`;
const secondsSince = (ms: number) => Number(((performance.now() - ms) / 1_000).toFixed(1));

function start(): Promise<LocalCluster> {
  return LocalCluster.start({
    stateDirectory: join(folder, "state"),
    dataDirectory: join(folder, "data"),
    basePort: 0,
    nodeArguments: ["--memory", `${Math.ceil((KEYS * 250) / 2 ** 20) + 64}mb`, "--snapshot-every", "0s"],
  });
}

/** Passes the indexes of all keys to `call` in batches, with several batches in flight. */
async function forAll(call: (indexes: readonly number[]) => Promise<unknown>): Promise<void> {
  let next = 0;
  const work = async () => {
    while (next < KEYS) {
      const from = next;
      next += BATCH;
      await call(Array.from({ length: Math.min(BATCH, KEYS - from) }, (_, index) => from + index));
    }
  };
  await Promise.all(Array.from({ length: OUTSTANDING }, work));
}

async function countMissing(cache: Cache): Promise<number> {
  let missing = 0;
  await forAll(async (indexes) => {
    const found = await cache.getMany(indexes.map(keyOf));
    missing += found.filter((value) => value !== VALUE).length;
  });
  return missing;
}

/** The sum of a counter over these nodes. */
async function total(addresses: readonly string[], counter: string): Promise<number> {
  let sum = 0;
  for (const address of addresses) {
    const { body } = await httpGet(address, "/metrics", { timeoutMs: 10_000 });
    const line = body.split("\n").find((each) => each.startsWith(`${counter} `));
    sum += Number(line?.split(" ")[1] ?? 0);
  }
  return sum;
}

/** Processor time that the nodes have used since they were started. */
function cpuSeconds(): number {
  const pids = cluster.nodes().flatMap(({ pid }) => (pid === undefined ? [] : [pid]));
  return Number((cpuMicrosOf(pids) / 1e6).toFixed(1));
}

const print = (row: object) => process.stdout.write(`${JSON.stringify(row)}\n`);

let cluster = await start();
try {
  let cache = await connect(cluster.url(), { timeout: 60_000 });
  await forAll((indexes) => cache.setMany(indexes.map((index) => [keyOf(index), VALUE] as const)));
  await cluster.untilSafe();
  await cache.close();
  const stopMs = performance.now();
  await cluster.stop();
  const stopSeconds = secondsSince(stopMs);

  const startMs = performance.now();
  cluster = await start();
  cache = await connect(cluster.url(), { timeout: 60_000 });
  const isThere = (await cache.get(keyOf(KEYS - 1))) === VALUE;
  const ready = { readySeconds: secondsSince(startMs), cpuSeconds: cpuSeconds() };
  const missing = await countMissing(cache);
  print({ keys: KEYS, stopSeconds, ...ready, isThere, missing, allReadSeconds: secondsSince(startMs) });
  await cluster.untilSafe({ timeoutMs: 120_000 });
  print({ safeSeconds: secondsSince(startMs) });

  const [away, ...others] = cluster.nodes(); // five nodes were started
  const addresses = others.map(({ address }) => address);
  const replayedBefore = await total(addresses, "ringhold_hints_replayed_total");
  const { members } = await cluster.status(away!.name);
  const { slotsReplicated } = members.find(({ id }) => id === away!.name)!; // a node always lists itself
  await cluster.stopNode(away!.name);
  const changed = new Set<number>();
  let written = 0;
  const write = () => {
    const key = (written++ * 7_919) % KEYS;
    changed.add(key);
    return cache.set(keyOf(key), VALUE);
  };
  const { failed } = await callAtRate({ ms: AWAY_MS, rate: Number(args.rate), make: write });
  const backMs = performance.now();
  const restarted = cluster.restart(away!.name);
  await callAtRate({ ms: 5_000, rate: Number(args.rate), make: write });
  await restarted;
  await cluster.untilSafe({ timeoutMs: 120_000 });
  const safeAgainSeconds = secondsSince(backMs);
  const copied = await total([away!.address], "ringhold_copied_entries_total");
  const replayed = (await total(addresses, "ringhold_hints_replayed_total")) - replayedBefore;
  const due = Math.round((changed.size * slotsReplicated) / SLOTS);
  print({
    changed: due,
    copied,
    hints: replayed,
    ratio: Number(((copied + replayed) / due).toFixed(2)),
    safeAgainSeconds,
    failed,
  });
  await cache.close();
} finally {
  await cluster.destroy();
  rmSync(folder, { recursive: true, force: true });
}
