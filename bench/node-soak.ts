// Does a node stay within its memory budget under sustained load?
//
// One `ringhold node` process with default Node.js flags is filled, and then serves random keys for minutes.
// The load is 60 % gets, 25 % overwrites (0.5 to 1.5 times the size), 10 % new keys and 5 % deletes.
//
// Goal: resident memory within 10 % of the budget. Ideal: exactly the budget, from start to finish.
//
// Run with `npm run bench -- node-soak --help`.

import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../src/base/hashing/prng.ts";
import { count, flag, readFlags, SIZE, seconds, text } from "../src/benchmarks/flags.ts";
import { forEachIndex, retry } from "../src/benchmarks/load/bulk-retries.ts";
import { cpuMicrosOf } from "../src/benchmarks/load/cpu-time.ts";
import { drive } from "../src/benchmarks/load/load-driver.ts";
import { describeFailures, summarize } from "../src/benchmarks/load/measurement.ts";
import { startRingholdNodes } from "../src/benchmarks/peers/start-servers.ts";
import { connect } from "../src/index.ts";
import { residentBytesOf } from "../src/io/os/os-process.ts";
import { fetchNodeStatus } from "../src/local/node-http.ts";

const flags = readFlags("npm run bench -- node-soak", {
  entries: flag("keys to fill the node with", count(), "10m"),
  value: flag("size of a value", SIZE, "100"),
  memory: flag("the node's --memory", text("size"), "2gb"),
  seconds: flag("length of the load", seconds(), "600"),
  outstanding: flag("concurrent calls", count(), "256"),
});
const { entries, value: valueBytes } = flags;
const FILL_BATCH = 256;
const FILL_BATCHES_OUTSTANDING = 3;
/** How long a caller backs off after a failed call. */
const REST_MS = 100;
const SAMPLE_MS = 5_000;
const REPORT_MS = 60_000;
const MIB = 2 ** 20;

const bytes = new Uint8Array(valueBytes * 2).map((_, index) => index % 251);
const full = bytes.subarray(0, valueBytes);
const keyOf = (index: number) => `user:${String(index).padStart(19, "0")}`;
const prng = new Prng(1);

await using servers = await startRingholdNodes(1, ["--memory", flags.memory, "--replicas", "1"]);
const [pid, address] = [servers.pids[0]!, servers.addresses[0]!]; // one node was started
await using cache = await connect(`ringhold://${address}`, { timeout: 10_000 });
const residentBytes = () => residentBytesOf(pid);
const emptyBytes = residentBytes();

function fill(): Promise<void> {
  return forEachIndex({ count: entries / FILL_BATCH, callers: FILL_BATCHES_OUTSTANDING }, (batch) => {
    const from = batch * FILL_BATCH;
    const keys = Array.from({ length: Math.min(FILL_BATCH, entries - from) }, (_, index) =>
      keyOf(from + index),
    );
    return retry(() => cache.setMany(keys.map((key) => [key, full])));
  });
}

async function backOff(error: unknown): Promise<never> {
  await sleep(REST_MS);
  throw error;
}

let nextNew = entries;

function call(): Promise<unknown> {
  const dice = prng.below(100);
  const key = keyOf(prng.below(entries));
  if (dice < 60) return cache.get(key);
  if (dice < 85) return cache.set(key, bytes.subarray(0, (valueBytes >> 1) + prng.below(valueBytes)));
  if (dice < 95) return cache.set(keyOf(nextNew++), full);
  return cache.delete(key);
}

async function report(name: string, rss: readonly number[]): Promise<void> {
  const { store, hints } = await fetchNodeStatus(address);
  const percent = (part: number) => `${((100 * part) / store.bytesMax).toFixed(1)} %`;
  console.log(
    `${name}: resident ${(Math.min(...rss) / MIB).toFixed(0)} to ${(Math.max(...rss) / MIB).toFixed(0)} MiB, ${percent(Math.min(...rss))} to ${percent(Math.max(...rss))} of the budget; store accounts for ${percent(store.bytes)}, hints for ${percent(hints.bytes)}; ${store.entries} entries, ${store.tombstones} tombstones, ${store.evictionsTotal} evicted`,
  );
}

console.log(
  `Node ${process.version}; ${entries} entries of ${valueBytes} bytes, one node with --memory ${flags.memory}, empty: ${(emptyBytes / MIB).toFixed(0)} MiB`,
);
let startMs = performance.now();
await fill();
await report(`filled in ${((performance.now() - startMs) / 1000).toFixed(0)} s`, [residentBytes()]);
startMs = performance.now();
const endMs = startMs + flags.seconds;
const samples: number[] = [];
let minute: number[] = [];
const sampler = setInterval(() => {
  samples.push(residentBytes());
  minute.push(residentBytes());
}, SAMPLE_MS);
while (performance.now() < endMs) {
  const [usedMicros, ms] = [cpuMicrosOf([pid]), Math.min(REPORT_MS, endMs - performance.now())];
  const sample = await drive({ ms, callers: flags.outstanding, make: () => call().catch(backOff) });
  const { failures, p50Ms, p99Ms, p999Ms, maxMs, serverCpuMicros } = summarize(
    [sample],
    cpuMicrosOf([pid]) - usedMicros,
  );
  if (minute.length === 0) minute.push(residentBytes());
  const at = ((performance.now() - startMs) / 1000).toFixed(0);
  await report(`after ${at} s`, minute);
  console.log(
    `  ${sample.calls} calls, failed: ${describeFailures(failures) || "none"}; p50 ${p50Ms.toFixed(2)} p99 ${p99Ms.toFixed(1)} p99.9 ${p999Ms.toFixed(1)} max ${maxMs.toFixed(0)} ms; ${serverCpuMicros.toFixed(1)} us of the node's processor a call`,
  );
  minute = [];
}
clearInterval(sampler);
if (samples.length > 0) await report(`all of ${flags.seconds / 1000} s`, samples);
