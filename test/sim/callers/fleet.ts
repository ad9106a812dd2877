// Production-like load on three nodes that pay for their work: four clients, skewed keys, an open loop and
// default options.

import type { Hashes } from "../../../src/base/hashing/hash.ts";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { Operation } from "../world/client-adapter.ts";
import { ClientProcess } from "../world/client-process.ts";
import { DrainingNode } from "../world/draining-node.ts";
import { Processors } from "../world/processors.ts";
import { prngFor } from "../world/randomness.ts";
import { createDirectClient } from "../world/subjects.ts";
import { World } from "../world/world.ts";

const TIMEOUT_MS = 1_000;
const STEP_MS_MAX = 60_000;
const KEYS = 20_000;
const CORES = 2;
/** Processors this slow reach their capacity at a rate that is quick to simulate. */
const SLOWNESS = 2;

/** A scheduler prefers processes that use less time, so clients wait only this share as long as nodes. */
const CLIENT_WAIT_SHARE = 0.4;

export interface FleetWorkload {
  /** The exponent of the keys' Zipf distribution; not 1. */
  readonly alpha: number;
  /** Percentages. */
  readonly mix: Readonly<Partial<Record<"get" | "set" | "delete" | "increment", number>>>;
}

/** What happened in one period. Calls count in the period in which they end. */
export interface FleetPeriod {
  readonly succeededPerSecond: number;
  /** For each call that succeeded, so that refusing calls does not lower it. */
  readonly messagesPerCall: number;
  readonly errors: readonly string[];
}

export class Fleet {
  readonly world: World;
  readonly #processors: Processors;
  readonly #clients: readonly ClientProcess[];
  readonly #prng: Prng;
  readonly #alpha: number;
  readonly #draws: readonly string[];
  #succeeded = 0;
  #errors: string[] = [];

  constructor({ alpha, mix }: FleetWorkload, { seed, hashes }: { seed: number; hashes: Hashes }) {
    const options = { seed, hashes, codecEvery: 1_024, storeBytesMax: 64 << 20, hasDefaultReaders: false };
    this.world = new World({
      ...options,
      createClient: createDirectClient,
      createNode: (...made) => new DrainingNode(...made),
      network: { tailChance: 0 },
    });
    this.world.bootCluster(3);
    this.#clients = ["c1", "c2", "c3", "c4"].map((name) => this.world.startClient(name));
    this.world.run(2_000);
    this.#processors = new Processors(this.world.queue, CORES, SLOWNESS);
    this.world.connections.processors = this.#processors;
    this.#prng = prngFor(seed, "scenario");
    this.#alpha = alpha;
    this.#draws = Object.entries(mix).flatMap(([name, share]) => Array<string>(share).fill(name));
  }

  run({ callsPerSecond, seconds }: { callsPerSecond: number; seconds: number }): FleetPeriod {
    const before = this.#processors.messagesTotal;
    this.#succeeded = 0;
    this.#errors = [];
    for (let count = 0; count < callsPerSecond * seconds; count++) {
      this.#prng.pick(this.#clients)!.call(this.#nextOperation(), TIMEOUT_MS, (settled) => {
        if (settled.ok) this.#succeeded++;
        else this.#errors.push(settled.message);
      });
      this.world.run(1_000 / callsPerSecond);
    }
    const messagesPerCall = (this.#processors.messagesTotal - before) / this.#succeeded;
    return { succeededPerSecond: this.#succeeded / seconds, messagesPerCall, errors: this.#errors };
  }

  /** Restarts each node in turn, as soon as the previous one is ready. Returns the errors of all calls. */
  deploy(callsPerSecond: number): readonly string[] {
    const errors: string[] = [];
    const run = (seconds: number) => errors.push(...this.run({ callsPerSecond, seconds }).errors);
    const runUntil = (isDone: () => boolean): void => {
      const untilMs = this.world.nowMs + STEP_MS_MAX;
      while (!isDone() && this.world.nowMs < untilMs) run(0.025);
      if (!isDone()) throw new Error(`The deploy is stuck:\n${this.world.describe()}`);
    };
    for (const node of this.world.running) {
      node.shutDown(STEP_MS_MAX);
      runUntil(() => !node.isRunning);
      run(1);
      this.world.restart(node.id);
      runUntil(() => node.status?.isReady === true);
    }
    run(2);
    return errors;
  }

  /** Makes each turn of a node wait about `meanMs` for a core. */
  waitForCores(meanMs: number): void {
    this.#processors.runQueueMs = (process) =>
      meanMs * (0.5 + this.#prng.float()) * (process instanceof ClientProcess ? CLIENT_WAIT_SHARE : 1);
  }

  #nextOperation(): Operation {
    const skew = 1 - this.#alpha;
    const key = `key:${Math.floor((1 + this.#prng.float() * (KEYS ** skew - 1)) ** (1 / skew))}`;
    const f = this.#prng.pick(this.#draws);
    if (f === "get") return { f, key, read: "one" };
    if (f === "delete") return { f, key, write: "quorum" };
    if (f === "increment") return { f, key: `${key}:count`, by: 1, write: "quorum" };
    return { f: "set", key, value: "value", write: "quorum", ttlMs: 0, condition: "none" };
  }
}
