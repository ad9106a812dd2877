// Load generator: many callers in this process make mixed calls at a steady rate, and the data is verified
// afterwards.
//
// The load is an open loop (`load-driver.ts`). Each simulated caller makes one call at a time, and queues the
// calls that fall due meanwhile. Only one caller writes each key, so the key's expected final value is known.

import { CacheError, messageOf } from "../../base/errors.ts";
import { Prng } from "../../base/hashing/prng.ts";
import { Histogram } from "../../base/structures/histogram.ts";
import type { LoadTarget } from "../load/client-interface.ts";
import { causeOf, LoadDriver } from "../load/load-driver.ts";
import { drawOperations } from "../load/mix.ts";
import { CounterLedger, type Finding, Ledger, ledgerValue, type WriteOutcome } from "./write-ledger.ts";

export const LOAD_CALLS = ["get", "set", "delete", "increment"] as const;
export type LoadCall = (typeof LOAD_CALLS)[number];

/** `missed`: a read found no value for a key that must exist. `stale`: it returned an outdated value. */
export type CallOutcome = "ok" | "failed" | "missed" | "stale";

/** A completed call. Times are in ms; `dueMs` is its scheduled start, by `performance.now()`. */
export interface CallEnd {
  readonly dueMs: number;
  /** Latency from the scheduled time. */
  readonly tookMs: number;
  /** The part of `tookMs` spent queued behind the caller's earlier calls. */
  readonly queuedMs: number;
  readonly outcome: CallOutcome;
}

export interface LoadOptions {
  /** Calls per second. @default 2000 */
  readonly rate?: number;
  /** Number of concurrent callers, each with at most one call in flight. @default 64 */
  readonly callers?: number;
  /** Number of keys, named `key:0` to `key:(keys - 1)`. @default 10000 */
  readonly keys?: number;
  /** Size of each value. @default 100 */
  readonly valueBytes?: number;
  /** Relative frequency of each operation. @default 70 get, 25 set, 2 delete, 3 increment */
  readonly mix?: Readonly<Record<LoadCall, number>>;
  /** Seed of the random number generator. @default 1 */
  readonly seed?: number;
  /** Limit on each caller's queue of overdue calls. Further calls are skipped and counted. @default 10000 */
  readonly queueMax?: number;
  /** Called for every completed call. Must not throw. */
  readonly onCall?: (end: CallEnd) => void;
}

/** Statistics of a load. Durations are in milliseconds from each call's scheduled time. */
export interface LoadResult {
  readonly calls: number;
  readonly callsByKind: Readonly<Record<LoadCall, number>>;
  readonly failed: number;
  readonly failedByCode: Readonly<Record<string, number>>;
  /** Up to ten messages of failed calls. */
  readonly failures: readonly string[];
  /** Number of scheduled calls that were skipped because too many earlier calls were still waiting. */
  readonly skipped: number;
  /** Reads that returned a value older than a write acknowledged before they were sent. */
  readonly staleReads: number;
  /** Number of reads that found no value although the key must exist. `staleReads` includes them. */
  readonly missedReads: number;
  /** Descriptions of up to ten stale reads. */
  readonly staleExamples: readonly string[];
  /** The longest stall: the longest time that a simulated caller had calls pending and none completed. */
  readonly silenceMaxMs: number;
  /** The load generator's own worst scheduling delay. The latencies include it. */
  readonly ownDelayMaxMs: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
  /** Time since the load started, or since the last `takeResult`. */
  readonly elapsedMs: number;
}

/** The result of checking every key's final value against the recorded writes. */
export interface Verdict {
  readonly acknowledgedWrites: number;
  readonly keysChecked: number;
  /** Keys whose last acknowledged write is gone. */
  readonly lost: number;
  /** Keys that hold a value that was never written, or whose write was reported as not applied. */
  readonly phantoms: number;
  /** Descriptions of up to ten keys that lost a write or hold a value that they should not. */
  readonly examples: readonly string[];
}

const DEFAULTS: Required<LoadOptions> = {
  rate: 2000,
  callers: 64,
  keys: 10_000,
  valueBytes: 100,
  mix: { get: 70, set: 25, delete: 2, increment: 3 },
  seed: 1,
  queueMax: 10_000,
  onCall: () => {},
};
/** Keys per `setMany` or `getMany` call when filling and verifying the cache. */
const BATCH = 500;
/** While the servers' JIT warms up, `fill` sends this many batches one by one, and then four at a time. */
const FILL_ROUNDS_SLOW = 20;
const EXAMPLES_MAX = 10;

interface Caller {
  readonly index: number;
  /** Scheduled times of this caller's queued calls. */
  readonly due: number[];
  isBusy: boolean;
  lastCompletionMs: number;
}

/** Generates an open-loop load against one cache. An instance supports one run at a time. */
export class LoadGenerator {
  readonly #target: LoadTarget;
  readonly #options: Required<LoadOptions>;
  readonly #prng: Prng;
  readonly #ledger = new Ledger();
  readonly #counters = new CounterLedger();
  #latencies = new Histogram();
  #counts = zeroCounts();
  readonly #callers: Caller[];
  readonly #nextKind: () => LoadCall;
  #phaseSilenceMaxMs = 0;
  #sinceMs = performance.now();
  #load: LoadDriver | undefined;

  constructor(target: LoadTarget, options: LoadOptions = {}) {
    this.#target = target;
    this.#options = { ...DEFAULTS, ...options };
    this.#prng = new Prng(this.#options.seed).fork("load");
    this.#nextKind = drawOperations(this.#options.mix, this.#prng) as () => LoadCall;
    this.#callers = Array.from({ length: this.#options.callers }, (_, index) => ({
      index,
      due: [],
      isBusy: false,
      lastCompletionMs: 0,
    }));
  }

  /** Writes every key once, in batches. If a batch fails, records it as "maybe applied" and throws. */
  async fill(): Promise<void> {
    const { keys } = this.#options;
    let start = 0;
    for (let round = 0; start < keys; round++) {
      const end = Math.min(keys, start + BATCH * (round < FILL_ROUNDS_SLOW ? 1 : 4));
      const batches: Promise<void>[] = [];
      for (let from = start; from < end; from += BATCH) {
        batches.push(this.#fillBatch(from, Math.min(end, from + BATCH)));
      }
      await Promise.all(batches);
      start = end;
    }
  }

  /** Starts making calls, until {@link stop} is called. */
  start(): void {
    if (this.#load !== undefined) return;
    this.#sinceMs = performance.now();
    this.#load = new LoadDriver({
      rate: this.#options.rate,
      make: (index, dueMs) => this.#offer(this.#callers[index % this.#callers.length]!, dueMs),
    });
  }

  /** Stops making calls, waits for calls in flight, and returns the results since the last `takeResult`. */
  async stop(): Promise<LoadResult> {
    await this.#load?.stop();
    this.#load = undefined;
    return this.result();
  }

  /** Returns the results so far and resets them, so that rounds can be measured separately. */
  takeResult(): LoadResult {
    const result = this.result();
    this.#counts = zeroCounts();
    this.#latencies = new Histogram();
    this.#sinceMs = performance.now();
    return result;
  }

  /** Returns the results since the start, or since the last {@link takeResult}. */
  result(): LoadResult {
    const calls = LOAD_CALLS.reduce((sum, call) => sum + this.#counts.callsByKind[call], 0);
    return {
      calls,
      ...structuredClone(this.#counts),
      p50Ms: this.#latencies.percentileMs(50),
      p99Ms: this.#latencies.percentileMs(99),
      p999Ms: this.#latencies.percentileMs(99.9),
      maxMs: this.#latencies.maxMs,
      elapsedMs: performance.now() - this.#sinceMs,
    };
  }

  /** Returns the longest stall that any caller saw since the last call of this method. */
  takeLongestStallMs(): number {
    const ms = this.#phaseSilenceMaxMs;
    this.#phaseSilenceMaxMs = 0;
    return ms;
  }

  /** Reads every key that was written, and compares it with the recorded writes. Call after {@link stop}. */
  async verify(): Promise<Verdict> {
    const found = { ok: 0, lost: 0, phantom: 0 };
    const examples: string[] = [];
    const checkKeys = async (
      keys: string[],
      check: (key: string, value: unknown) => Finding,
    ): Promise<void> => {
      for (let from = 0; from < keys.length; from += BATCH) {
        const batch = keys.slice(from, from + BATCH);
        const values = await this.#target.getMany(batch);
        for (const [index, key] of batch.entries()) {
          const finding = check(key, values[index]);
          found[finding]++;
          if (finding !== "ok" && examples.length < EXAMPLES_MAX) {
            examples.push(`${finding}: ${key} holds ${shown(values[index])}`);
          }
        }
      }
    };
    await checkKeys([...this.#ledger.keys()], (key, value) => this.#ledger.check(key, value));
    await checkKeys([...this.#counters.keys()], (key, value) => this.#counters.check(key, value));
    return {
      acknowledgedWrites: this.#ledger.acknowledgedCount + this.#counters.acknowledgedCount,
      keysChecked: found.ok + found.lost + found.phantom,
      lost: found.lost,
      phantoms: found.phantom,
      examples,
    };
  }

  async #fillBatch(from: number, to: number): Promise<void> {
    const { valueBytes } = this.#options;
    const writes = Array.from({ length: to - from }, (_, offset) =>
      this.#ledger.begin(`key:${from + offset}`, { isDelete: false }),
    );
    let end: WriteOutcome = "maybe";
    try {
      await this.#target.setMany(
        writes.map(({ key, sequence }) => [key, ledgerValue(key, sequence, valueBytes)] as const),
      );
      end = "acknowledged";
    } finally {
      for (const write of writes) this.#ledger.settle(write, end);
    }
  }

  async #offer(caller: Caller, dueMs: number): Promise<void> {
    this.#counts.ownDelayMaxMs = Math.max(this.#counts.ownDelayMaxMs, performance.now() - dueMs);
    if (caller.due.length >= this.#options.queueMax) {
      this.#counts.skipped++;
      return;
    }
    caller.due.push(dueMs);
    if (!caller.isBusy) await this.#serve(caller);
  }

  /** Makes the caller's queued calls one at a time. Never rejects. */
  async #serve(caller: Caller): Promise<void> {
    caller.isBusy = true;
    for (let dueMs = caller.due.shift(); dueMs !== undefined; dueMs = caller.due.shift()) {
      const queuedMs = performance.now() - dueMs;
      const outcome = await this.#call(caller);
      const nowMs = performance.now();
      this.#options.onCall({ dueMs, tookMs: nowMs - dueMs, queuedMs, outcome });
      this.#latencies.record(nowMs - dueMs);
      this.#noteSilence(nowMs - Math.max(dueMs, caller.lastCompletionMs));
      caller.lastCompletionMs = nowMs;
    }
    caller.isBusy = false;
  }

  #noteSilence(ms: number): void {
    this.#counts.silenceMaxMs = Math.max(this.#counts.silenceMaxMs, ms);
    this.#phaseSilenceMaxMs = Math.max(this.#phaseSilenceMaxMs, ms);
  }

  async #call(caller: Caller): Promise<CallOutcome> {
    const kind = this.#nextKind();
    this.#counts.callsByKind[kind]++;
    try {
      if (kind === "get") return await this.#read();
      if (kind === "increment") await this.#increment(caller);
      else await this.#write(caller, kind === "delete");
      return "ok";
    } catch (error) {
      this.#counts.failed++;
      const code = causeOf(error);
      this.#counts.failedByCode[code] = (this.#counts.failedByCode[code] ?? 0) + 1;
      if (this.#counts.failures.length < EXAMPLES_MAX)
        this.#counts.failures.push(`${kind}: ${code} ${messageOf(error)}`);
      return "failed";
    }
  }

  async #read(): Promise<CallOutcome> {
    const mark = this.#ledger.markRead(`key:${this.#prng.below(this.#options.keys)}`);
    const sinceMs = performance.now();
    const value = await this.#target.get(mark.key);
    if (this.#ledger.judgeRead(mark, value) !== "stale") return "ok";
    const outcome = value === undefined ? "missed" : "stale";
    this.#counts.staleReads++;
    if (outcome === "missed") this.#counts.missedReads++;
    if (this.#counts.staleExamples.length >= EXAMPLES_MAX) return outcome;
    const tookMs = Math.round(performance.now() - sinceMs);
    this.#counts.staleExamples.push(
      `stale: ${mark.key} read as ${shown(value)} in ${tookMs} ms, write ${mark.acknowledged} was acknowledged before (${new Date().toISOString()})`,
    );
    return outcome;
  }

  #write(caller: Caller, isDelete: boolean): Promise<void> {
    const write = this.#ledger.begin(this.#ownKey(caller), { isDelete });
    const { key, sequence } = write;
    const call = isDelete
      ? this.#target.delete(key)
      : this.#target.set(key, ledgerValue(key, sequence, this.#options.valueBytes));
    return recordOutcome(call, (outcome) => this.#ledger.settle(write, outcome));
  }

  #increment(caller: Caller): Promise<void> {
    const key = `counter:${caller.index}`;
    return recordOutcome(this.#target.increment(key), (outcome) => this.#counters.settle(key, outcome));
  }

  /** Picks a random key that this caller owns. With n callers, caller i owns keys i, i + n, i + 2n, ... */
  #ownKey(caller: Caller): string {
    const { callers, keys } = this.#options;
    const own = Math.max(1, Math.ceil((keys - caller.index) / callers));
    return `key:${caller.index + callers * this.#prng.below(own)}`;
  }
}

/** Returns the initial values of the {@link LoadResult} fields that are updated during a run. */
function zeroCounts() {
  return {
    callsByKind: { get: 0, set: 0, delete: 0, increment: 0 },
    ...{ failed: 0, failedByCode: {} as Record<string, number>, failures: [] as string[], skipped: 0 },
    ...{ staleReads: 0, missedReads: 0, staleExamples: [] as string[], silenceMaxMs: 0, ownDelayMaxMs: 0 },
  };
}

/** Resolves as the write does. A failed one may have been applied, unless its error says that it was not. */
async function recordOutcome(
  write: Promise<unknown>,
  record: (outcome: WriteOutcome) => void,
): Promise<void> {
  await write.catch((error: unknown) => {
    record(error instanceof CacheError && error.applied === "no" ? "no" : "maybe");
    throw error;
  });
  record("acknowledged");
}

function shown(value: unknown): string {
  if (value === undefined) return "nothing";
  const text = typeof value === "string" ? value.replace(/\.+$/, "") : String(value);
  return text.length > 80 ? `${text.slice(0, 80)}…` : text;
}
