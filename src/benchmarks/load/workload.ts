// One measurement: one kind of call against one cache, at fixed concurrency (closed loop) or at a fixed rate
// (open loop).
//
// The closed loop measures throughput: each caller makes its next call when the last one is answered. It says
// little about latency, because a stalled cache receives no calls (coordinated omission). The open loop makes
// calls on a fixed schedule, and measures each call's latency from its scheduled time.

import { setTimeout as sleep } from "node:timers/promises";
import { Histogram } from "../../base/histogram.ts";
import { PacedLoad } from "../traffic/paced-load.ts";
import type { Operation, Target } from "./client-interface.ts";
import { cpuMicrosOf, ownCpuMicros } from "./cpu-time.ts";

/** The workload of one measurement. */
export interface Work {
  readonly operation: Operation;
  readonly valueBytes: number;
  /** Number of distinct keys, chosen uniformly. */
  readonly keys: number;
  /** Number of concurrent callers in a closed loop. */
  readonly outstanding: number;
  /** Keys per call of `getMany` and `setMany`. */
  readonly batch?: number;
  /** Calls per second. If set, the load is an open loop instead of a closed loop. */
  readonly rate?: number;
  readonly warmupMs: number;
  readonly measureMs: number;
}

/** The result of a measurement. A bulk call counts as one operation per key. */
export interface Measurement {
  readonly operationsPerSecond: number;
  /** Latency percentiles in ms. At a fixed call rate, latency is measured from each call's scheduled time. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
  /** Microseconds of CPU per operation. */
  readonly clientCpuMicros: number;
  readonly serverCpuMicros: number;
  /** Number of calls that failed or did not return the stored value. */
  readonly wrong: number;
}

/** Limit on the calls in flight in an open loop. Further calls are skipped and counted as `wrong`. */
const IN_FLIGHT_MAX = 50_000;

/** Attempts per key in {@link fill}, and the pause between attempts. */
const FILL_TRIES_MAX = 20;
const FILL_PAUSE_MS = 100;

/** Returns a 24-byte key. It includes the value size, so runs with different sizes use different keys. */
export function keyOf(valueBytes: number, index: number): string {
  return `key:${String(valueBytes).padStart(7, "0")}:${String(index).padStart(12, "0")}`;
}

/** Writes every key once. */
export async function fill(target: Target, work: Pick<Work, "keys" | "valueBytes">): Promise<void> {
  const value = textOf(work.valueBytes);
  const batch = Math.max(8, Math.min(512, Math.floor(1_000_000 / work.valueBytes)));
  for (let start = 0; start < work.keys; start += batch) {
    const end = Math.min(work.keys, start + batch);
    const calls = [];
    for (let index = start; index < end; index++)
      calls.push(setWithRetries(target, keyOf(work.valueBytes, index), value));
    await Promise.all(calls);
  }
}

/** Retries a set: servers that have just started may refuse writes for a moment. */
async function setWithRetries(target: Target, key: string, value: string): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      await target.set(key, value);
      return;
    } catch (error) {
      if (tries === FILL_TRIES_MAX) throw error;
      await sleep(FILL_PAUSE_MS);
    }
  }
}

/**
 * Runs the workload and returns its measurements. {@link fill} must have written the keys first.
 *
 * @throws {Error} if the client does not support the operation
 */
export async function measure(target: Target, work: Work, pids: readonly number[]): Promise<Measurement> {
  if (target[work.operation] === undefined) throw new Error(`This client does not support ${work.operation}`);
  const run = new Run(target, work);
  const ended = run.start();
  await sleep(work.warmupMs);
  run.reset();
  const serversBefore = cpuMicrosOf(pids);
  const clientBefore = ownCpuMicros();
  const startMs = performance.now();
  await sleep(work.measureMs);
  const { count, wrong } = run;
  const elapsedMs = performance.now() - startMs;
  const clientMicros = ownCpuMicros() - clientBefore;
  const serverMicros = cpuMicrosOf(pids) - serversBefore;
  run.stop();
  await ended;
  const operations = count * (work.operation.endsWith("Many") ? (work.batch ?? 1) : 1);
  const { histogram } = run;
  return {
    operationsPerSecond: (operations * 1000) / elapsedMs,
    p50Ms: histogram.percentileMs(50),
    p99Ms: histogram.percentileMs(99),
    p999Ms: histogram.percentileMs(99.9),
    maxMs: histogram.maxMs,
    clientCpuMicros: clientMicros / Math.max(1, operations),
    serverCpuMicros: serverMicros / Math.max(1, operations),
    wrong,
  };
}

class Run {
  readonly #target: Target;
  readonly #work: Work;
  readonly #keys: readonly string[];
  readonly #value: string;
  histogram = new Histogram();
  count = 0;
  wrong = 0;
  #isOver = false;
  #paced: PacedLoad | undefined;
  /** State of a xorshift generator, which is cheap and random enough to pick keys. */
  #random = 0x9e3779b9;

  constructor(target: Target, work: Work) {
    this.#target = target;
    this.#work = work;
    this.#keys = Array.from({ length: work.keys }, (_, index) => keyOf(work.valueBytes, index));
    this.#value = textOf(work.valueBytes);
  }

  /** Starts making calls. Resolves after {@link stop}, once all calls in flight have finished. */
  async start(): Promise<void> {
    if (this.#work.rate !== undefined) await this.#openLoop(this.#work.rate);
    else await Promise.all(Array.from({ length: this.#work.outstanding }, () => this.#closedLoop()));
  }

  reset(): void {
    this.histogram = new Histogram();
    this.count = 0;
    this.wrong = 0;
  }

  stop(): void {
    this.#isOver = true;
    void this.#paced?.stop();
  }

  async #closedLoop(): Promise<void> {
    while (!this.#isOver) {
      const startMs = performance.now();
      try {
        await this.#call();
      } catch {
        this.wrong++;
      }
      this.count++;
      this.histogram.record(performance.now() - startMs);
    }
  }

  #openLoop(rate: number): Promise<void> {
    let open = 0;
    this.#paced = new PacedLoad({ rate, isPrecise: true }, async (dueMs) => {
      if (open >= IN_FLIGHT_MAX) {
        this.wrong++;
        return;
      }
      open++;
      await this.#call().catch(() => this.wrong++);
      open--;
      this.count++;
      this.histogram.record(performance.now() - dueMs);
    });
    return this.#paced.ended;
  }

  /** Makes one call. A read counts as `wrong` if the returned value has the wrong length. */
  async #call(): Promise<void> {
    const target = this.#target;
    switch (this.#work.operation) {
      case "get":
        if ((await target.get(this.#pick()))?.length !== this.#value.length) this.wrong++;
        return;
      case "set":
        await target.set(this.#pick(), this.#value);
        return;
      case "setAndWait":
        await target.setAndWait?.(this.#pick(), this.#value);
        return;
      case "getMany": {
        const values = await target.getMany(this.#pickMany());
        for (const value of values) if (value?.length !== this.#value.length) this.wrong++;
        return;
      }
      case "setMany":
        await target.setMany(this.#pickMany().map((key) => [key, this.#value] as const));
    }
  }

  #pick(): string {
    let random = this.#random;
    random ^= random << 13;
    random ^= random >>> 17;
    random ^= random << 5;
    this.#random = random;
    return this.#keys[(random >>> 0) % this.#keys.length]!;
  }

  #pickMany(): string[] {
    return Array.from({ length: this.#work.batch ?? 100 }, () => this.#pick());
  }
}

function textOf(bytes: number): string {
  return "abcdefghij".repeat(Math.ceil(bytes / 10)).slice(0, bytes);
}
