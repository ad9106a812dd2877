// The calls of one client process, at fixed concurrency (closed loop) or at a fixed rate (open loop).
//
// The closed loop measures throughput: each caller makes its next call when the last one is answered. It says
// little about latency, because a stalled cache receives no calls (coordinated omission). The open loop makes
// calls on a schedule, and measures each call's latency from its scheduled time.

import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../base/hashing/prng.ts";
import { Histogram } from "../../base/structures/histogram.ts";
import { type Pace, PacedLoad } from "../traffic/paced-load.ts";
import { zipf } from "../traffic/zipf.ts";
import type { Operation, Target } from "./client-interface.ts";
import { ownCpuMicros } from "./cpu-time.ts";
import { type Measurement, type Sample, summarize } from "./measurement.ts";
import { drawOperations, operationsOf } from "./mix.ts";
import { keyOf, textOf, type Work } from "./workload.ts";

/** Limit on the calls in flight in an open loop. Further calls are skipped and counted as failures. */
const IN_FLIGHT_MAX = 50_000;
/** Several processes send their due calls at this interval: polling the clock would take a core each. */
const TICK_MS = 4;
/** The fraction of the rate at which a ramp starts. */
const RAMP_START = 0.1;

/** Runs the workload in this process. `fill` must have written the keys first. */
export async function measure(target: Target, work: Work): Promise<Measurement> {
  const run = new LoadRun(target, work);
  run.start();
  await sleep(work.warmupMs);
  run.sample();
  await sleep(work.measureMs);
  return summarize([await run.stop()], 0);
}

/** Makes one process's share of a workload's calls, and counts their results. */
export class LoadRun {
  readonly #target: Target;
  readonly #work: Work;
  readonly #processIndex: number;
  readonly #prng: Prng;
  readonly #nextOperation: () => Operation;
  readonly #nextKey: () => string;
  readonly #value: string;
  readonly #batch: number;
  readonly #hasDeletes: boolean;
  #isOver = false;
  #paced: PacedLoad | undefined;
  #ended: Promise<unknown> | undefined;
  // The current period, which `sample` ends.
  #startMs = 0;
  #startMicros = 0;
  #operations = 0;
  #failures: Record<string, number> = {};
  #latencies = new Histogram();

  /** @throws {Error} if the client does not support one of the operations */
  constructor(target: Target, work: Work, processIndex = 0) {
    const operations = operationsOf(work.operation);
    const missing = operations.find((operation) => target[operation] === undefined);
    if (missing !== undefined) throw new Error(`This client does not support ${missing}`);
    this.#target = target;
    this.#work = work;
    this.#processIndex = processIndex;
    this.#prng = new Prng(processIndex);
    this.#nextOperation = drawOperations(work.operation, this.#prng);
    this.#nextKey = drawKeys(work, this.#prng);
    this.#value = textOf(work.valueBytes);
    this.#batch = work.batch ?? 100;
    this.#hasDeletes = operations.includes("delete");
  }

  start(): void {
    const { rate, outstanding, processes = 1 } = this.#work;
    const callers = Math.ceil((outstanding - this.#processIndex) / processes);
    this.#startPeriod();
    this.#ended =
      rate === undefined
        ? Promise.all(Array.from({ length: callers }, () => this.#closedLoop()))
        : this.#openLoop(processes === 1 ? { rate, isPrecise: true } : this.#poissonPace(rate / processes));
  }

  /** Returns the results since the start or the last sample. */
  sample(): Sample {
    const sample = this.#read();
    this.#startPeriod();
    return sample;
  }

  /** Ends the load. The last sample includes the failures and latencies of the calls still in flight. */
  async stop(): Promise<Sample> {
    const { elapsedMs, cpuMicros, operations } = this.#read();
    this.#isOver = true;
    void this.#paced?.stop();
    await this.#ended;
    return { ...this.#read(), elapsedMs, cpuMicros, operations };
  }

  #startPeriod(): void {
    this.#startMs = performance.now();
    this.#startMicros = ownCpuMicros();
    this.#operations = 0;
    this.#failures = {};
    this.#latencies = new Histogram();
  }

  #read(): Sample {
    return {
      elapsedMs: performance.now() - this.#startMs,
      cpuMicros: ownCpuMicros() - this.#startMicros,
      operations: this.#operations,
      failures: this.#failures,
      latencies: this.#latencies.toData(),
    };
  }

  async #closedLoop(): Promise<void> {
    while (!this.#isOver) await this.#call(performance.now());
  }

  #openLoop(pace: Pace): Promise<void> {
    let inFlight = 0;
    this.#paced = new PacedLoad(pace, async (dueMs) => {
      if (inFlight >= IN_FLIGHT_MAX) return this.#fail("skipped behind too many calls in flight");
      inFlight++;
      await this.#call(dueMs);
      inFlight--;
    });
    return this.#paced.ended;
  }

  /** Poisson arrivals, as from independent callers. With even gaps, all processes would call in step. */
  #poissonPace(rate: number): Pace {
    const { rampMs = 0 } = this.#work;
    const rateShare = (atMs: number): number =>
      atMs < rampMs ? RAMP_START + ((1 - RAMP_START) * atMs) / rampMs : 1;
    return { rate, tickMs: TICK_MS, gap: (atMs) => -Math.log(1 - this.#prng.float()) / rateShare(atMs) };
  }

  async #call(dueMs: number): Promise<void> {
    const operation = this.#nextOperation();
    try {
      const result = await this.#send(operation);
      if (operation === "get") this.#check(result);
      if (operation === "getMany") for (const value of result as readonly unknown[]) this.#check(value);
      this.#operations += operation === "getMany" || operation === "setMany" ? this.#batch : 1;
    } catch (error) {
      const { code, name } = error as NodeJS.ErrnoException;
      this.#fail(`${operation} ${code ?? name}`);
      // A closed loop of calls that are rejected at once would block the event loop for good.
      await nextTurn();
    }
    this.#latencies.record(performance.now() - dueMs);
  }

  #send(operation: Operation): Promise<unknown> | undefined {
    const target = this.#target;
    switch (operation) {
      case "get":
        return target.get(this.#nextKey());
      case "set":
      case "add":
      case "setAndWait":
        return target[operation]?.(this.#nextKey(), this.#value);
      case "delete":
        return target.delete?.(this.#nextKey());
      case "increment":
        return target.increment?.(`${this.#nextKey()}:count`);
      case "getMany":
        return target.getMany(Array.from({ length: this.#batch }, this.#nextKey));
      case "setMany":
        return target.setMany(Array.from({ length: this.#batch }, () => [this.#nextKey(), this.#value]));
    }
  }

  /** Counts a read as a failure if its value has the wrong length, or is missing although nothing deletes. */
  #check(value: unknown): void {
    if (typeof value === "string" && value.length === this.#value.length) return;
    if (value !== undefined && value !== null) this.#fail("get with a wrong value");
    else if (!this.#hasDeletes) this.#fail("get without a value");
  }

  #fail(kind: string): void {
    this.#failures[kind] = (this.#failures[kind] ?? 0) + 1;
  }
}

/** Returns a generator of keys. The same keys are popular in every process. */
function drawKeys({ keys, valueBytes, zipf: exponent = 0 }: Work, prng: Prng): () => string {
  const names = Array.from({ length: keys }, (_, index) => keyOf(valueBytes, index));
  const nextRank = exponent === 0 ? (): number => prng.below(keys) : zipf({ keys, exponent }, prng);
  return () => names[nextRank()]!;
}
