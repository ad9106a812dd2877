// A light load of gets, sets and deletes, spread over the ready instances as by a load balancer. Every read
// is checked against a ledger of the writes. Lost keys and outdated values are counted separately, because a
// crash may lose a key but must never bring back an old value.

import { Prng } from "../../src/base/hashing/prng.ts";
import { LoadDriver } from "../../src/benchmarks/load/load-driver.ts";
import { Ledger, ledgerValue } from "../../src/benchmarks/traffic/write-ledger.ts";
import type { Instance } from "./instance.ts";
import type { Call, Outcome } from "./messages.ts";
import type { Platform } from "./platform.ts";

const KEYS: readonly string[] = Array.from({ length: 3_000 }, (_, index) => `key:${index}`);
/** The keys that the load overwrites. The rest are written once, so no later write can hide their loss. */
const WRITTEN_KEYS = KEYS.slice(0, 500);
const VALUE_BYTES = 200;
const RATE = 50;

export class Traffic {
  calls = 0;
  /** One line for each failed call. */
  readonly failures: string[] = [];
  /** One line for each read under load that returned an overwritten or deleted value. */
  readonly staleReads: string[] = [];
  /** The keys that a read under load should have found, and did not. */
  readonly missedKeys = new Set<string>();
  /** The time since which writes have succeeded again after the last failure; `Infinity` while they fail. */
  writableSinceMs = 0;
  readonly #platform: Platform;
  readonly #ledger = new Ledger();
  readonly #prng = new Prng(1);
  /** The keys with a write in flight. The ledger that checks reads supports only one such write per key. */
  readonly #keysInFlight = new Set<string>();
  #load: LoadDriver | undefined;

  constructor(platform: Platform) {
    this.#platform = platform;
  }

  /** Writes every key once, then makes calls until {@link stop}. */
  async start(): Promise<void> {
    const writes = KEYS.map((key) => this.#ledger.begin(key, { isDelete: false }));
    const entries = writes.map(
      ({ key, sequence }) => [key, ledgerValue(key, sequence, VALUE_BYTES)] as const,
    );
    await this.#anyInstance().resultOf({ kind: "fill", entries });
    for (const write of writes) this.#ledger.settle(write, "acknowledged");
    const make = async (): Promise<unknown> => this.#platform.serving().length > 0 && this.#callOnce();
    this.#load = new LoadDriver({ rate: RATE, make });
  }

  async stop(): Promise<void> {
    await this.#load?.stop();
  }

  /** Reads every key from a quorum, after {@link stop}. Returns those that are gone or hold a wrong value. */
  async audit(): Promise<{ readonly lost: string[]; readonly wrong: string[] }> {
    const lost: string[] = [];
    const wrong: string[] = [];
    const values = (await this.#anyInstance().resultOf({ kind: "audit", keys: KEYS })) as unknown[];
    for (const [index, key] of KEYS.entries()) {
      const value = values[index];
      if (this.#ledger.check(key, value) === "ok") continue;
      if (value === undefined) lost.push(key);
      else wrong.push(`${key} holds ${shown(value)} in the end`);
    }
    return { lost, wrong };
  }

  /** Half of the calls are gets, 40 % are sets and 10 % are deletes. */
  #callOnce(): Promise<void> {
    const draw = this.#prng.below(10);
    const key = this.#pick(draw === 0 ? KEYS : WRITTEN_KEYS);
    return draw < 5 || this.#keysInFlight.has(key) ? this.#read(key) : this.#write(key, draw === 9);
  }

  async #read(key: string): Promise<void> {
    const mark = this.#ledger.markRead(key);
    const outcome = await this.#send({ kind: "get", key });
    if (outcome.kind !== "done" || this.#ledger.judgeRead(mark, outcome.value) === "ok") return;
    const line = `read ${shown(outcome.value)} after write ${mark.acknowledged} of ${key} was acknowledged`;
    this.#platform.note(line);
    if (outcome.value === undefined) this.missedKeys.add(key);
    else this.staleReads.push(line);
  }

  async #write(key: string, isDelete: boolean): Promise<void> {
    const write = this.#ledger.begin(key, { isDelete });
    const value = ledgerValue(key, write.sequence, VALUE_BYTES);
    this.#keysInFlight.add(key);
    const outcome = await this.#send(isDelete ? { kind: "delete", key } : { kind: "set", key, value });
    this.#keysInFlight.delete(key);
    if (outcome.kind === "done") {
      this.#ledger.settle(write, "acknowledged");
      this.writableSinceMs = Math.min(this.writableSinceMs, performance.now());
    } else if (outcome.kind === "failed") {
      this.#ledger.settle(write, outcome.applied);
      this.writableSinceMs = Number.POSITIVE_INFINITY;
    }
  }

  /** Sends a call to a random instance. A call that it refuses during shutdown is not counted. */
  async #send(call: Call): Promise<Outcome> {
    const instance = this.#anyInstance();
    const outcome = await instance.call(call);
    if (outcome.kind !== "refused") this.calls++;
    if (outcome.kind === "failed") {
      const line = `${call.kind} at ${instance.options.listen} failed: ${outcome.error}`;
      this.failures.push(line);
      this.#platform.note(line);
    }
    return outcome;
  }

  #anyInstance(): Instance {
    return this.#pick(this.#platform.serving());
  }

  #pick<T>(list: readonly T[]): T {
    const picked = this.#prng.pick(list);
    if (picked === undefined) throw new Error("No instance is ready");
    return picked;
  }
}

function shown(value: unknown): string {
  return value === undefined ? "nothing" : String(value).replace(/\.+$/, "");
}
