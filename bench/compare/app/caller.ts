// The application process of the `app` benchmark. It runs one workload with one client, and
// prints what a call cost at the start (cold) and after the warm-up (warm). Its argument is a `Task` as JSON.

import { deepStrictEqual } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";
import { cpuMicrosOf, ownCpuMicros } from "../../../src/benchmarks/load/cpu-time.ts";
import { type ClientName, openClient } from "./clients.ts";
import { valuesOf, type Workload } from "./workloads.ts";

export interface Task {
  readonly client: ClientName;
  readonly workload: Workload;
  readonly addresses: readonly string[];
  readonly pids: readonly number[];
  /** How much of the start of the warm-up is measured as the cost of cold (unoptimized) code. */
  readonly coldMs: number;
  readonly warmupMs: number;
  readonly measureMs: number;
}

export interface Cost {
  /** Successful calls a second. */
  readonly rate: number;
  /** CPU time per successful call, in this process and in all servers together. */
  readonly appMicros: number;
  readonly serverMicros: number;
}

export interface Result {
  readonly cold: Cost;
  readonly warm: Cost;
  readonly failed: number;
}

const task = JSON.parse(process.argv[2]!) as Task;
const { operation, callers, rate } = task.workload;
const calls = await openClient(task.client, task.addresses, task.workload);
const keys = Array.from({ length: operation === "increment" ? 5_000 : 200 }, (_, index) => `key:${index}`);
const isRead = operation === "get" && task.client !== "sockets";
let done = 0;
let failed = 0;

async function callForever(): Promise<never> {
  const call = calls[operation];
  const startMs = performance.now();
  for (let made = 0; ; made++) {
    const waitMs = rate === undefined ? 0 : startMs + (1_000 * made * callers) / rate - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    try {
      const answer = await call(keys[Math.floor(Math.random() * keys.length)]!);
      if (isRead && (answer === undefined || answer === null)) failed++;
      else done++;
    } catch {
      failed++;
      // Sleep, or a loop of calls that fail immediately would starve the timers.
      await sleep(1);
    }
  }
}

async function measure(durationMs: number): Promise<Cost> {
  const [servers, app, before, startMs] = [cpuMicrosOf(task.pids), ownCpuMicros(), done, performance.now()];
  await sleep(durationMs);
  const count = Math.max(1, done - before);
  return {
    rate: (1_000 * count) / (performance.now() - startMs),
    appMicros: (ownCpuMicros() - app) / count,
    serverMicros: (cpuMicrosOf(task.pids) - servers) / count,
  };
}

if (isRead) {
  for (const key of keys) await calls.set(key);
  deepStrictEqual(await calls.get(keys[0]!), valuesOf(task.workload)[0]);
}
const measuringCold = measure(task.coldMs);
for (let index = 0; index < callers; index++) void callForever();
const cold = await measuringCold;
await sleep(task.warmupMs - task.coldMs);
const result: Result = { cold, warm: await measure(task.measureMs), failed };
process.stdout.write(JSON.stringify(result), () => process.exit());
