// What does a snapshot cost, and how soon is a server back that starts from one? A node with `--data` and a
// redis-server (BGSAVE) with the same entries, one after the other: seconds to write, bytes on disk, memory
// beside what the entries take, what callers notice meanwhile, and seconds from the start of the process to
// the first value. Ideal: callers notice nothing, and the disk is the limit.
//
// Latencies are of gets in an open loop, during the snapshot and in some seconds before and after it: the
// ratio counts. Both are percentiles of all calls of their time: the worst second of many is worse than that
// also where nothing is written. Redis forks: its extra memory is what it copied because somebody wrote
// meanwhile, and its page tables; here writes go on at a tenth of the rate of the gets.
//
// Run with `npm run bench -- snapshot [ENTRIES]` (default a million). Needs
// redis-server, or leaves it out. Writes to the folder for temporary files, up to 1 GB for a million entries.

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Histogram } from "../../src/base/histogram.ts";
import { versionOf } from "../../src/benchmarks/peers/start-servers.ts";
import { connect } from "../../src/index.ts";
import { residentBytesOf } from "../../src/io/os-process.ts";
import { sendCommand } from "../../src/local/admin-command.ts";
import { findFreePorts } from "../../src/local/free-port.ts";
import { startNodeProcess } from "../../src/local/node-process.ts";
import { callAtRate } from "../lib/call-at-rate.ts";

const ENTRIES = Number(process.argv[2] ?? 1_000_000);
/** Redis writes what it can compress in less room. */
const VALUE = randomBytes(75).toString("base64");
const RATE = 2_000;
const QUIET_MS = 5_000;
const BATCH = 1_000;
const ANSWER_MS = 600_000;
const MB = 1e6;

/** A server with entries, seen from outside. */
interface Subject {
  readonly name: string;
  readonly pid: number;
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
  setMany(keys: readonly string[]): Promise<unknown>;
  /** Resolves when the snapshot is on the disk. Returns what it took in memory, where the server says so. */
  snapshot(): Promise<number | undefined>;
  /** Stops it without another snapshot. */
  stop(): Promise<void>;
}

const keyOf = (index: number) => `some:kind:of:key:${1_000_000 + index}`;

async function startRinghold(folder: string): Promise<Subject> {
  const budget = `${Math.ceil((ENTRIES * 220) / MB) + 64}mb`;
  const flags = ["--name", "bench", "--data", folder, "--snapshot-every", "0s", "--memory", budget];
  const { pid, address, kill } = await startNodeProcess(flags);
  const cache = await connect(`ringhold://${address}`, { timeout: 60_000 });
  return {
    name: "ringhold",
    pid,
    get: (key) => cache.get(key),
    set: (key, value) => cache.set(key, value),
    setMany: (keys) => cache.setMany(keys.map((key) => [key, VALUE] as const)),
    async snapshot() {
      await sendCommand(address, { command: "snapshot", answerMs: ANSWER_MS });
      return undefined;
    },
    async stop() {
      await cache.close();
      await kill();
    },
  };
}

/** The little of ioredis that is used here. */
interface Ioredis {
  get(key: string): Promise<string | null>;
  set(key: string, value: string): Promise<string>;
  mset(...pairs: string[]): Promise<string>;
  call(command: string): Promise<unknown>;
  info(section: string): Promise<string>;
  disconnect(): void;
  on(event: "error", listener: () => void): void;
}

async function startRedis(folder: string): Promise<Subject> {
  const { Redis } = createRequire(import.meta.url)("ioredis6") as { Redis: new (port: number) => Ioredis };
  const [port = 0] = await findFreePorts(1);
  const flags = [
    "--port",
    `${port}`,
    "--bind",
    "127.0.0.1",
    "--dir",
    folder,
    "--save",
    "",
    "--appendonly",
    "no",
  ];
  const server = spawn("redis-server", flags, { stdio: "ignore" });
  const redis = new Redis(port);
  // It tries again until the server listens.
  redis.on("error", () => {});
  return {
    name: "redis-server",
    pid: server.pid!, // spawned: it is on this machine
    get: (key) => redis.get(key),
    set: (key, value) => redis.set(key, value),
    setMany: (keys) => redis.mset(...keys.flatMap((key) => [key, VALUE])),
    async snapshot() {
      await redis.call("BGSAVE");
      while (/rdb_bgsave_in_progress:1/.test(await redis.info("persistence"))) await sleep(10);
      return Number(/rdb_last_cow_size:(\d+)/.exec(await redis.info("persistence"))?.[1]);
    },
    async stop() {
      redis.disconnect();
      server.kill("SIGKILL");
      await once(server, "exit");
    },
  };
}

/**
 * Gets, and a write for each tenth of them, until the promise resolves; at least for so long. Returns how
 * long they took.
 */
async function callWhile(subject: Subject, ms: number, until: Promise<unknown> = Promise.resolve()) {
  let isOver = false;
  void until.finally(() => {
    isOver = true;
  });
  const all = new Histogram();
  do {
    const { times } = await callAtRate({
      ms,
      rate: RATE,
      make(index) {
        const key = keyOf((index * 7_919) % ENTRIES);
        return index % 10 === 0 ? subject.set(key, VALUE) : subject.get(key);
      },
    });
    all.add(times);
  } while (!isOver);
  return all;
}

async function measure(start: (folder: string) => Promise<Subject>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-bench-"));
  try {
    const subject = await start(folder);
    for (let from = 0; from < ENTRIES; from += BATCH) {
      const count = Math.min(BATCH, ENTRIES - from);
      await subject.setMany(Array.from({ length: count }, (_, index) => keyOf(from + index)));
    }
    await callWhile(subject, 1_000);
    const quiet = await callWhile(subject, QUIET_MS);
    const before = residentBytesOf(subject.pid);
    let mostBytes = before;
    const watch = setInterval(() => {
      mostBytes = Math.max(mostBytes, residentBytesOf(subject.pid));
    }, 50);
    const beganMs = performance.now();
    let writtenMs = 0;
    const writing = subject.snapshot().then((extra) => {
      writtenMs = performance.now() - beganMs;
      return extra;
    });
    const busy = await callWhile(subject, 1_000, writing);
    const extraBytes = (await writing) ?? mostBytes - before;
    clearInterval(watch);
    quiet.add(await callWhile(subject, QUIET_MS));
    await subject.stop();
    const bytes = readdirSync(folder).reduce((sum, name) => sum + statSync(join(folder, name)).size, 0);
    const startedMs = performance.now();
    const again = await start(folder);
    // Redis refuses while it loads.
    while ((await again.get(keyOf(1)).catch(() => undefined)) !== VALUE) await sleep(20);
    const backMs = performance.now() - startedMs;
    await again.stop();
    const seconds = (ms: number) => Number((ms / 1_000).toFixed(2));
    const row = { server: subject.name, entries: ENTRIES, writeSeconds: seconds(writtenMs) };
    const disk = {
      diskMb: Math.round(bytes / MB),
      mbPerSecond: Math.round(bytes / MB / (writtenMs / 1_000)),
    };
    const [quietP99Ms, p99Ms] = [quiet.percentileMs(99), busy.percentileMs(99)];
    const callers = { extraMb: Math.round(extraBytes / MB), quietP99Ms, p99Ms };
    process.stdout.write(
      `${JSON.stringify({ ...row, ...disk, ...callers, startSeconds: seconds(backMs) })}\n`,
    );
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

await measure(startRinghold);
if (versionOf("redis-server") === undefined)
  process.stderr.write("redis-server is not installed: left out\n");
else await measure(startRedis);
