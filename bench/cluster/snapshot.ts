// What does writing a snapshot cost, and how fast does a server restart from one?
//
// A node with `--data` is compared with redis-server (BGSAVE), if that is installed. The output shows write
// time, file size, extra memory, call latency, and the time from process start to the first successful read.
// Ideal: latency does not change, and the disk is the bottleneck.
//
// Calls run at a fixed rate, and 10 % of them are writes. The p99 of all calls during the snapshot is
// compared with the p99 of all calls just before and after it. The worst second is not used, because it is an
// outlier even without a snapshot. For Redis, which forks, extra memory is the copy-on-write size that it
// reports.
//
// Run with `npm run bench -- snapshot [ENTRIES]` (default a million, for up to 1 GB of temporary files).

import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { startNodeProcess } from "../../cluster/node-process.ts";
import { Histogram } from "../../src/base/structures/histogram.ts";
import { versionOf } from "../../src/benchmarks/peers/start-servers.ts";
import { connect } from "../../src/index.ts";
import { residentBytesOf } from "../../src/io/os/os-process.ts";
import { sendCommand } from "../../src/local/admin-command.ts";
import { findFreePorts } from "../../src/local/free-port.ts";
import { callAtRate } from "../lib/call-at-rate.ts";

const ENTRIES = Number(process.argv[2] ?? 1_000_000);
/** The value is random, so that Redis cannot compress it in its snapshot. */
const VALUE = randomBytes(75).toString("base64");
const RATE = 2_000;
const QUIET_MS = 5_000;
const BATCH = 1_000;
const ANSWER_MS = 600_000;
const MB = 1e6;

/** A server under test: a Ringhold node or redis-server. */
interface Subject {
  readonly name: string;
  readonly pid: number;
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
  setMany(keys: readonly string[]): Promise<unknown>;
  /** Writes a snapshot to disk. Returns the extra memory used, in bytes, if the server reports it. */
  snapshot(): Promise<number | undefined>;
  /** Stops the server without writing another snapshot. */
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

/** The part of the ioredis client that this benchmark uses. */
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
  // Ignore connection errors: ioredis retries until the server listens.
  redis.on("error", () => {});
  return {
    name: "redis-server",
    pid: server.pid!, // redis-server is installed, so the spawn succeeded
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

/** Makes 90 % gets and 10 % sets for at least `ms`, and until `until` settles. Returns their latencies. */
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
    // Poll, because Redis rejects commands while it loads its snapshot.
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
