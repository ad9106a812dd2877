// Does an operation on a collection cost what it touches, whatever the collection's size?
//
// Three nodes. `calls` runs one call at a time through the Redis port and the SDK, alternating between 128
// and 32,768 members, and counts the bytes written and the CPU time of the nodes and this process. `large`
// measures a MULTI of many HSETs, and the nodes' peak memory during a SUNION. Needs Linux.
//
// Run with `npm run bench -- collection-costs [calls|large] [CALLS] [FOLDER_OF_ANOTHER_RELEASE]`.

import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { cpus, tmpdir } from "node:os";
import { join } from "node:path";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { connect } from "../../src/index.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";

const [part = "calls", callsText = "2000", release] = process.argv.slice(2);
const SIZES = [128, 32_768];
const ROUNDS = 4;

interface Client {
  call(...words: (string | number)[]): Promise<unknown>;
  multi(commands: string[][]): { exec(): Promise<unknown> };
  disconnect(): void;
}

const { Redis } = createRequire(import.meta.url)("ioredis6") as { Redis: new (url: string) => Client };
const memberOf = (index: number): string => String(index).padStart(22, "m");
const range = (length: number, from = 0): number[] => Array.from({ length }, (_, index) => from + index);

function procNumber(pid: number, file: string, name: string): number {
  return Number(new RegExp(`${name}:\\s*(\\d+)`).exec(readFileSync(`/proc/${pid}/${file}`, "utf8"))?.[1]);
}

async function fill(
  redis: Client,
  head: readonly string[],
  size: number,
  wordsOf: (index: number) => (string | number)[],
): Promise<void> {
  for (let from = 0; from < size; from += 8_192)
    await redis.call(...head, ...range(Math.min(8_192, size - from), from).flatMap(wordsOf));
}

async function measureCalls(clients: readonly Client[], pids: readonly number[], url: string): Promise<void> {
  const cache = await connect(url, { timeout: 10_000 });
  const written = (): number => pids.reduce((sum, pid) => sum + procNumber(pid, "io", "wchar"), 0);
  for (const size of SIZES) {
    await fill(clients[0]!, ["hset", `h${size}`], size, (index) => [memberOf(index), "12345678"]);
    await fill(clients[0]!, ["sadd", `s${size}`], size, (index) => [memberOf(index)]);
    await fill(clients[0]!, ["zadd", `z${size}`], size, (index) => [index, memberOf(index)]);
  }
  let turn = 0;
  const redis = (...words: (string | number)[]): Promise<unknown> => clients[turn % 3]!.call(...words);
  const calls: Record<string, (size: number, member: string) => Promise<unknown>> = {
    HGET: (size, member) => redis("hget", `h${size}`, member),
    HSET: (size, member) => redis("hset", `h${size}`, member, 10_000_000 + turn),
    "SADD and SREM": (size) => redis(turn % 2 === 0 ? "sadd" : "srem", `s${size}`, memberOf(-1)),
    "SADD of a member": (size, member) => redis("sadd", `s${size}`, member),
    ZINCRBY: (size, member) => redis("zincrby", `z${size}`, 100, member),
    "hash.get": (size, member) => cache.hash(`h${size}`).get(member),
    "hash.set": (size, member) => cache.hash(`h${size}`).set(member, 10_000_000 + turn),
    "setOf.add and delete": (size) =>
      cache.setOf(`s${size}`)[turn % 2 === 0 ? "add" : "delete"](memberOf(-1)),
    "sortedSet.increment": (size, member) => cache.sortedSet(`z${size}`).increment(member, 100),
  };
  const count = 2 * Math.ceil(Number(callsText) / ROUNDS / 2);
  for (const [name, call] of Object.entries(calls)) {
    const [bytes, micros] = [
      [0, 0],
      [0, 0],
    ];
    // Round 0 is a warm-up.
    for (let round = 0; round <= ROUNDS; round++)
      for (const [index, size] of SIZES.entries()) {
        const [bytesBefore, microsBefore] = [written(), cpuMicrosOf(pids)];
        for (let left = count; left > 0; left--, turn++) await call(size, memberOf((turn * 7_919) % size));
        if (round === 0) continue;
        bytes[index]! += (written() - bytesBefore) / count / ROUNDS;
        micros[index]! += (cpuMicrosOf(pids) - microsBefore) / count / ROUNDS;
      }
    const show = ([small = 0, large = 0]: number[]): string =>
      `${small.toFixed(0)} and ${large.toFixed(0)} (x ${(large / small).toFixed(2)})`.padEnd(32);
    console.log(`${name.padEnd(22)}bytes ${show(bytes)}CPU µs ${show(micros)}`);
  }
  await cache.close();
}

async function measureLarge(redis: Client, pids: readonly number[]): Promise<void> {
  const report = async (name: string, run: () => Promise<unknown>): Promise<void> => {
    const mebibytes = (field: string): number[] => pids.map((pid) => procNumber(pid, "status", field) >> 10);
    // Resets the peak.
    for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, "5");
    const [before, micros] = [mebibytes("VmRSS"), cpuMicrosOf(pids)];
    const outcome = await run().then((reply) => `${(reply as unknown[]).length} items`, String);
    const cpuMs = (cpuMicrosOf(pids) - micros) / 1_000;
    console.log(`${name}: ${cpuMs} ms CPU, MiB ${before} before, ${mebibytes("VmHWM")} at most; ${outcome}`);
  };
  for (const [run, count] of [1_000, 1_000, 10_000, 1_000, 10_000].entries()) {
    const commands = range(count).map((index) => ["hset", `multi${run}`, memberOf(index), "value"]);
    await report(`MULTI of ${count} HSETs`, () => redis.multi(commands).exec());
  }
  const keys = range(80).map((index) => `set${index}`);
  for (const key of keys) await fill(redis, ["sadd", key], 8_192, (index) => [`${key}:${index}`.padEnd(250)]);
  for (const count of [80, 9, 8])
    await report(`SUNION of ${count} sets of 2 MB`, () => redis.call("sunion", ...keys.slice(0, count)));
}

console.log(`${cpus()[0]?.model}, ${cpus().length} cores, Node ${process.version}`);
const cluster = await LocalCluster.start({
  ...{ nodes: 3, basePort: 0, redisBasePort: 0, nodeArguments: ["--memory", "256mb"] },
  stateDirectory: mkdtempSync(join(tmpdir(), "ringhold-bench-")),
  ...(release === undefined ? {} : { command: join(release, "dist", "src", "cli", "main.js") }),
});
const clients = cluster.nodes().map(({ redisAddress }) => new Redis(`redis://${redisAddress}`));
try {
  await cluster.untilSafe();
  const pids = cluster.nodes().map(({ pid }) => pid!);
  if (part === "large") await measureLarge(clients[0]!, pids);
  else await measureCalls(clients, [...pids, process.pid], cluster.url());
} finally {
  for (const client of clients) client.disconnect();
  await cluster.destroy();
}
