// Does an operation on a collection cost what it touches, whatever the collection's size?
//
// Three nodes. `calls` runs one call at a time through the Redis port and the SDK, alternating between 128
// and 32,768 members, and counts the bytes written and the CPU time of the nodes and this process. `large`
// fills the cache, and measures CPU time and peak memory of a long MULTI, SUNION, subscribers that stop
// reading, and a script that deletes a group. Needs Linux.
//
// Run with `npm run bench -- collection-costs [calls|large] [CALLS] [FOLDER_OF_ANOTHER_RELEASE]`.

import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { Socket } from "node:net";
import { cpus, tmpdir } from "node:os";
import { join } from "node:path";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import { connect } from "../../src/index.ts";
import { LocalCluster } from "../../src/local/local-cluster.ts";

const [part = "calls", callsText = "2000", release] = process.argv.slice(2);
const SIZES = [128, 32_768];
const ROUNDS = 4;
const DELETE_GROUP = `local n = 0
for _, key in ipairs(redis.call('smembers', KEYS[1])) do n = n + redis.call('del', key) end
redis.call('del', KEYS[1])
return n`;

interface Client {
  call(...words: (string | number)[]): Promise<unknown>;
  multi(commands: string[][]): { exec(): Promise<unknown> };
  disconnect(): void;
  duplicate(): Client;
  readonly stream: Socket;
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
  const cache = await connect(url);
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
    // Without mapped files, which the kernel drops at a memory limit.
    const mebibytes = (field: string): number[] =>
      pids.map((pid) => (procNumber(pid, "status", field) - procNumber(pid, "status", "RssFile")) >> 10);
    // Resets the peak.
    for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, "5");
    const [before, micros] = [mebibytes("VmRSS"), cpuMicrosOf(pids)];
    const outcome = await run().then(
      (reply) => `reply ${Array.isArray(reply) ? reply.length : reply}`,
      String,
    );
    const cpuMs = (cpuMicrosOf(pids) - micros) / 1_000;
    console.log(`${name}: ${cpuMs} ms CPU, MiB ${before} before, ${mebibytes("VmHWM")} at most; ${outcome}`);
  };
  const filler = "x".repeat(100_000);
  for (const index of range(2_700)) await redis.call("setex", `filler${index}`, 3_600, filler);
  const keys = range(40).map((index) => `set${index}`);
  for (const key of keys) await fill(redis, ["sadd", key], 8_192, (index) => [`${key}:${index}`.padEnd(250)]);
  for (const count of [40, 9, 8])
    await report(`SUNION of ${count} sets of 2 MB`, () => redis.call("sunion", ...keys.slice(0, count)));
  const ten = range(10).map(() => redis.duplicate());
  await report("Ten such SUNIONs at once", () =>
    Promise.all(ten.map((client) => client.call("sunion", ...keys.slice(0, 8)).then(() => 0))),
  );
  for (const client of ten) client.disconnect();
  for (const count of [20, 200])
    await report(`${count} stalled subscribers`, async () => {
      const stalled = range(count).map(() => redis.duplicate());
      await Promise.all(stalled.map((client) => client.call("subscribe", "news")));
      for (const client of stalled) client.stream.pause();
      for (const _ of range(500)) await redis.call("publish", "news", filler);
      for (const client of stalled) client.stream.destroy();
      for (const client of stalled) client.disconnect();
      return redis.call("ping");
    });
  for (const [run, count] of [1_000, 1_000, 10_000, 100_000].entries()) {
    const commands = range(count).map((index) => ["hset", `multi${run}`, memberOf(index), "value"]);
    await report(`MULTI of ${count} HSETs`, () => redis.multi(commands).exec());
  }
  for (const count of [1_000, 100_000]) {
    await fill(redis, ["mset"], count, (index) => [memberOf(index), "old"]);
    await fill(redis, ["sadd", "group"], count, (index) => [memberOf(index)]);
    await report(`Delete of ${count} keys`, () => redis.call("eval", DELETE_GROUP, 1, "group"));
    await report("KEYS of what is left", () => redis.call("keys", "mmm*"));
  }
}

console.log(`${cpus()[0]?.model}, ${cpus().length} cores, Node ${process.version}`);
const eviction = part === "large" && release === undefined ? ["--eviction", "volatile"] : [];
const cluster = await LocalCluster.start({
  ...{ nodes: 3, basePort: 0, redisBasePort: 0, nodeArguments: ["--memory", "256mb", ...eviction] },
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
