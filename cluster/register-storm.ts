// A "storm" is a workload of concurrent reads, writes and deletes on a few keys. Each key's history is
// checked for linearizability, which quorum reads with quorum writes must provide under any fault.
//
// Each caller makes one call at a time, and every written value is unique. An unanswered write is recorded as
// one that may take effect at any later time. A call that definitely failed is left out of the history.

import { setTimeout as sleep } from "node:timers/promises";
import { CacheError } from "../src/base/errors.ts";
import { Prng } from "../src/base/hashing/prng.ts";
import type { LoadTarget } from "../src/benchmarks/load/client-interface.ts";
import { LoadDriver } from "../src/benchmarks/load/load-driver.ts";
import { checkRegister, type RegisterOperation } from "./linearizability.ts";

/** The cache methods that this workload calls. The client must use quorum reads and writes. */
export type StormTarget = Pick<LoadTarget, "get" | "set" | "delete">;

/** The concurrency, key count and pace of the contended workload. */
export interface StormOptions {
  /** The number of concurrent callers. @default 10 */
  readonly callers?: number;
  /** The number of keys that the callers share. @default 6 */
  readonly keys?: number;
  /** The average pause between two calls of one caller, in milliseconds. @default 20 */
  readonly restMs?: number;
  readonly seed: number;
}

/** The call counts of the workload, and the results of its linearizability check. */
export interface StormVerdict {
  readonly calls: number;
  /** The number of writes with an unknown outcome, which may or may not have been applied. */
  readonly unknown: number;
  /** The number of failed reads, and of writes that were definitely not applied. */
  readonly failed: number;
  /** The error messages of up to ten unsuccessful calls. */
  readonly failures: readonly string[];
  /** The keys whose history is not linearizable. */
  readonly violatedKeys: readonly string[];
  /** The keys on which the linearizability checker reached its step limit without a result. */
  readonly undecidedKeys: readonly string[];
}

const FAILURES_MAX = 10;

/** One run of concurrent calls on a few shared keys. Runs with different seeds use different keys. */
export class RegisterStorm {
  readonly #target: StormTarget;
  readonly #callers: number;
  readonly #restMs: number;
  readonly #keys: readonly string[];
  readonly #prng: Prng;
  readonly #histories = new Map<string, RegisterOperation[]>();
  #calls = 0;
  #unknown = 0;
  #failed = 0;
  readonly #failures: string[] = [];
  #lastValue = 0;
  #load: LoadDriver | undefined;

  constructor(target: StormTarget, { callers = 10, keys = 6, restMs = 20, seed }: StormOptions) {
    this.#target = target;
    this.#callers = callers;
    this.#restMs = restMs;
    this.#prng = new Prng(seed).fork("storm");
    this.#keys = Array.from({ length: keys }, (_, index) => `storm:${seed}:${index}`);
    for (const key of this.#keys) this.#histories.set(key, []);
  }

  /** Starts the callers, which run until {@link stop} is called. */
  start(): void {
    this.#load = new LoadDriver({ callers: this.#callers, make: () => this.#call(this.#prng) });
  }

  /** Waits for the calls in flight, reads every key once more, and checks the histories. */
  async stop(): Promise<StormVerdict> {
    await this.#load?.stop();
    for (const key of this.#keys) await this.#record(key, "read");
    const verdicts = [...this.#histories].map(([key, history]) => [key, checkRegister(history)] as const);
    const keysOf = (wanted: string) =>
      verdicts.filter(([, verdict]) => verdict === wanted).map(([key]) => key);
    return {
      calls: this.#calls,
      unknown: this.#unknown,
      failed: this.#failed,
      failures: this.#failures,
      violatedKeys: keysOf("violated"),
      undecidedKeys: keysOf("unknown"),
    };
  }

  async #call(prng: Prng): Promise<void> {
    await sleep(this.#restMs * (0.5 + prng.float()));
    const draw = prng.float();
    await this.#record(prng.pick(this.#keys)!, draw < 0.5 ? "read" : draw < 0.9 ? "write" : "delete");
  }

  /** Makes one call and records it. Never rejects. */
  async #record(key: string, what: "read" | "write" | "delete"): Promise<void> {
    const history = this.#histories.get(key)!;
    const value = what === "write" ? ++this.#lastValue : 0;
    const callMs = performance.now();
    this.#calls++;
    try {
      if (what === "read") {
        const state = stateOf(await this.#target.get(key));
        history.push({ f: "read", state, callMs, returnMs: performance.now() });
        return;
      }
      if (what === "write") await this.#target.set(key, `v${value}`);
      else await this.#target.delete(key);
      history.push({ f: "write", state: value, callMs, returnMs: performance.now() });
    } catch (error) {
      if (this.#failures.length < FAILURES_MAX) this.#failures.push(`${what}: ${describe(error)}`);
      const isNotApplied = error instanceof CacheError && error.applied === "no";
      if (what === "read" || isNotApplied) this.#failed++;
      else {
        this.#unknown++;
        history.push({ f: "write", state: value, callMs, returnMs: Number.POSITIVE_INFINITY });
      }
    }
  }
}

function describe(error: unknown): string {
  return error instanceof CacheError ? `${error.code} ${error.message}` : String(error);
}

/** Converts a value read to its number for the checker: 0 if absent, and -1 if the value is malformed. */
function stateOf(value: unknown): number {
  if (value === undefined) return 0;
  const number = typeof value === "string" && value.startsWith("v") ? Number(value.slice(1)) : Number.NaN;
  return Number.isSafeInteger(number) ? number : -1;
}
