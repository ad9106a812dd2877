// A child process that generates load for the overload table. The parent sends it one phase at a time:
// either a number of concurrent callers (closed loop) or a call rate (open loop). It reports the outcomes.
//
// In an open loop, calls start on schedule even if earlier ones are unanswered. A call is timed from its
// scheduled start. A process that falls behind must not catch up at once: it would read no replies meanwhile
// and fall further behind in each turn, and the table would measure that instead of the cache.

import { createRequire } from "node:module";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Histogram } from "../../../src/base/structures/histogram.ts";
import { CacheError, connect } from "../../../src/index.ts";
import { TIMEOUT_MS } from "../../lib/timeout.ts";
import { type Child, serveParent, startChild } from "../child.ts";
import { keepTo } from "./cores.ts";

/**
 * One period of load. With `rate`, calls start on a fixed schedule (open loop). Without it, each of the
 * `callers` starts a call when its previous one ends (closed loop).
 */
export interface Phase {
  readonly ms: number;
  readonly callers?: number;
  readonly rate?: number;
  /** Share of the calls that are sets, 0 to 1. */
  readonly sets: number;
}

/** The outcomes of the calls of one load phase. Times are in milliseconds. */
export interface PhaseReport {
  readonly made: number;
  readonly succeeded: number;
  /** The calls that failed with `ERR_OVERLOADED`. */
  readonly refused: number;
  /** The median latency of the successful calls, and the time from the phase's start until the last. */
  readonly p50Ms: number;
  readonly lastSuccessMs: number;
}

interface Cache {
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
}

const KEYS = 20_000;
const VALUE = "abcdefghij".repeat(10);
/** One turn of the event loop starts the calls of at most this much of the schedule. */
const TURN_MS_MAX = 20;
/** A call that is overdue for longer is never made, as a request that finds a server's backlog full. */
const OVERDUE_MS_MAX = 100;

export type Callers = Child<Phase, PhaseReport>;

interface Task {
  readonly url: string;
  /** Whether the process runs on the cores that the servers do not use. */
  readonly areApart: boolean;
}

export function startCallers(task: Task): Promise<Callers> {
  return startChild(new URL(import.meta.url), task);
}

class Run {
  readonly #cache: Cache;
  readonly #phase: Phase;
  readonly #startMs = performance.now();
  readonly #times = new Histogram();
  readonly #keys = Array.from({ length: KEYS }, (_, index) => `key:${index}`);
  #random = 0x9e3779b9;
  #made = 0;
  #open = 0;
  #refused = 0;
  #lastSuccessMs = 0;

  constructor(cache: Cache, phase: Phase) {
    this.#cache = cache;
    this.#phase = phase;
  }

  async run(): Promise<PhaseReport> {
    const { rate, callers = 0 } = this.#phase;
    if (rate !== undefined) await this.#openLoop(rate);
    else await Promise.all(Array.from({ length: callers }, () => this.#closedLoop()));
    return {
      made: this.#made,
      succeeded: this.#times.count,
      refused: this.#refused,
      p50Ms: this.#times.percentileMs(50),
      lastSuccessMs: this.#lastSuccessMs,
    };
  }

  get #isOver(): boolean {
    return performance.now() - this.#startMs >= this.#phase.ms;
  }

  async #closedLoop(): Promise<void> {
    while (!this.#isOver) await this.#call(performance.now());
  }

  async #openLoop(rate: number): Promise<void> {
    const gapMs = 1000 / rate;
    let dueMs = this.#startMs;
    while (!this.#isOver) {
      const nowMs = performance.now();
      dueMs = Math.max(dueMs, nowMs - OVERDUE_MS_MAX);
      for (const untilMs = Math.min(nowMs, dueMs + TURN_MS_MAX); dueMs <= untilMs; dueMs += gapMs)
        void this.#call(dueMs);
      // Sleep rather than spin, to leave CPU time to the nodes. Millisecond precision is enough here.
      await (dueMs < performance.now() - 1 ? nextTurn() : sleep(1));
    }
    while (this.#open > 0) await sleep(1);
  }

  /** Makes one call. It avoids `async` to save CPU time, which would lower the measured throughput. */
  #call(dueMs: number): Promise<void> {
    this.#made++;
    this.#open++;
    const key = this.#keys[this.#next() % KEYS]!;
    const isSet = (this.#next() & 0xffff) / 0x10000 < this.#phase.sets;
    const call: Promise<unknown> = isSet ? this.#cache.set(key, VALUE) : this.#cache.get(key);
    return call.then(
      () => this.#succeeded(dueMs),
      (error) => this.#failed(error),
    );
  }

  #succeeded(dueMs: number): void {
    this.#open--;
    const nowMs = performance.now();
    this.#times.record(nowMs - dueMs);
    this.#lastSuccessMs = nowMs - this.#startMs;
  }

  #failed(error: unknown): void {
    this.#open--;
    if (error instanceof CacheError && error.code === "ERR_OVERLOADED") this.#refused++;
  }

  /** Xorshift: cheap, and good enough to pick keys. */
  #next(): number {
    let random = this.#random;
    random ^= random << 13;
    random ^= random >>> 17;
    random ^= random << 5;
    this.#random = random;
    return random >>> 0;
  }
}

async function open(url: string): Promise<Cache> {
  if (!url.startsWith("redis:")) return connect(url, { timeout: TIMEOUT_MS, connectTimeout: 10_000 });
  const { Redis } = createRequire(import.meta.url)("ioredis6");
  return new Redis(url, { commandTimeout: TIMEOUT_MS, enableAutoPipelining: true });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { url, areApart }: Task = JSON.parse(process.argv[2]!);
  if (areApart) keepTo("second");
  const cache = await open(url);
  serveParent((phase: Phase) => new Run(cache, phase).run());
}
