// A child process of the batch job table: the application, or the job beside it. Each has its own client.

import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import type { connect } from "../../../src/index.ts";
import { callAtRate } from "../../lib/call-at-rate.ts";
import { TIMEOUT_MS } from "../../lib/timeout.ts";
import { type Child, serveParent, startChild } from "../child.ts";
import { keepTo } from "../overload/cores.ts";

const require = createRequire(import.meta.url);
const ROW = "r".repeat(300);
const DOCUMENT = "p".repeat(50_000);

interface Cache {
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
  setMany(entries: readonly (readonly [string, string])[]): Promise<unknown>;
  increment(key: string): Promise<unknown>;
}

/** The keys in one batch of each job, and how it writes them. Batches follow one another. */
const JOBS = {
  sets: { size: 10_000, keys: 300_000, write: (cache, keys) => cache.setMany(keys.map((key) => [key, ROW])) },
  documents: {
    size: 200,
    keys: 2_000,
    write: (cache, keys) => cache.setMany(keys.map((key) => [key, DOCUMENT])),
  },
  increments: {
    size: 2_000,
    keys: 2_000,
    write: (cache, keys) => Promise.all(keys.map((key) => cache.increment(key))),
  },
} as const satisfies Record<
  string,
  { size: number; keys: number; write(cache: Cache, keys: readonly string[]): Promise<unknown> }
>;
export type Job = keyof typeof JOBS;

export type Application = Child<{ readonly ms: number }, ApplicationReport>;
export type ApplicationReport = Readonly<Record<"calls" | "failed" | "p50Ms" | "p99Ms", number>>;
export type Worker = Child<{ readonly job: Job; readonly ms: number }, JobReport>;
export type JobReport = Readonly<Record<"keysPerSecond" | "failedBatches", number>>;

interface Task {
  readonly url: string;
  /** Whether the process runs on the cores that the servers do not use. */
  readonly areApart: boolean;
}

export function startApplication(task: Task): Promise<Application> {
  return startChild(new URL(import.meta.url), { ...task, isJob: false });
}

export function startWorker(task: Task): Promise<Worker> {
  return startChild(new URL(import.meta.url), { ...task, isJob: true });
}

async function serveUsers(cache: Cache, ms: number): Promise<ApplicationReport> {
  const { times, failed } = await callAtRate({
    ms,
    rate: 1_000,
    make: (index) =>
      index % 5 === 0 ? cache.set(`user:${index / 5}`, ROW) : cache.get(`user:${index % 1_000}`),
  });
  return {
    calls: times.count,
    failed: Object.values(failed).reduce((total, count) => total + count, 0),
    p50Ms: times.percentileMs(50),
    p99Ms: times.percentileMs(99),
  };
}

async function runJob(cache: Cache, job: Job, ms: number): Promise<JobReport> {
  const { size, keys, write } = JOBS[job];
  const startMs = performance.now();
  let batches = 0;
  let failedBatches = 0;
  for (; performance.now() - startMs < ms; batches++) {
    const names = Array.from({ length: size }, (_, index) => `${job}:${(batches * size + index) % keys}`);
    await write(cache, names).catch(() => failedBatches++);
  }
  return {
    keysPerSecond: (1_000 * size * (batches - failedBatches)) / (performance.now() - startMs),
    failedBatches,
  };
}

async function open(url: string): Promise<Cache> {
  if (!url.startsWith("redis:")) {
    // Load the built package rather than the sources, because that is what applications run.
    const library: { connect: typeof connect } = require("ringhold");
    return library.connect(url);
  }
  const redis = new (require("ioredis6").Redis)(url, { commandTimeout: TIMEOUT_MS });
  return {
    get: (key) => redis.get(key),
    set: (key, value) => redis.set(key, value),
    setMany: (entries) => redis.mset(entries.flat()),
    increment: (key) => redis.incr(key),
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { url, areApart, isJob }: Task & { isJob: boolean } = JSON.parse(process.argv[2]!);
  if (areApart) keepTo("second");
  const cache = await open(url);
  serveParent(({ job, ms }: { job: Job; ms: number }) =>
    isJob ? runJob(cache, job, ms) : serveUsers(cache, ms),
  );
}
