// Load beyond the capacity of three nodes that pay for their work, as their clients do for calls and
// failures: callers on a schedule, callers that wait for their results, and batch jobs. Keys are uniform, and
// options are the defaults.

import type { Hashes } from "../../../src/base/hashing/hash.ts";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { Operation } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import { Processors } from "../world/processors.ts";
import { prngFor } from "../world/randomness.ts";
import { createDirectClient } from "../world/subjects.ts";
import { World } from "../world/world.ts";

const TIMEOUT_MS = 1_000;
const KEYS = 20_000;
/** Processors this slow reach their capacity at a rate that is quick to simulate. */
const SLOWNESS = 2;

export type Mix = readonly ("get" | "set" | "increment")[];

/** The calls of one source of load. */
export class Tally {
  readonly latenciesMs: number[] = [];
  readonly errors: string[] = [];

  percentileMs(percent: number): number {
    const sorted = this.latenciesMs.toSorted((a, b) => a - b);
    return sorted[Math.floor(((sorted.length - 1) * percent) / 100)] ?? Number.NaN;
  }
}

/** Sources of load start together, and end with the next {@link Crowd.run}. */
export class Crowd {
  readonly world: World;
  readonly #processors: Processors;
  readonly #prng: Prng;
  #period = 0;

  constructor({ seed, hashes, cores }: { seed: number; hashes: Hashes; cores: number }) {
    const options = { seed, hashes, codecEvery: 1_024, storeBytesMax: 64 << 20, hasDefaultReaders: false };
    this.world = new World({ ...options, createClient: createDirectClient, network: { tailChance: 0 } });
    this.world.bootCluster(3);
    this.#processors = new Processors(this.world.queue, cores, SLOWNESS);
    this.world.connections.processors = this.#processors;
    this.#prng = prngFor(seed, "scenario");
  }

  /** Starts a client, and runs its code and the nodes' until it is warm. */
  startClient(name: string): ClientProcess {
    const client = this.world.startClient(name);
    this.world.run(2_000);
    this.waiting(client, { callers: 32, mix: ["get", "set", "increment"] });
    this.run(2_500);
    this.world.run(1_000);
    return client;
  }

  run(ms: number): void {
    this.world.run(ms);
    this.#period++;
  }

  /** Starts calls on a schedule, whether or not the earlier ones have ended. */
  scheduled(client: ClientProcess, { callsPerSecond, mix }: { callsPerSecond: number; mix: Mix }): Tally {
    return this.#repeat(1, (tally, again) => {
      this.#call(client, mix, tally, () => {});
      this.world.queue.after(1_000 / callsPerSecond, again);
    });
  }

  /** Starts callers that each make their next call as soon as the last has succeeded or failed. */
  waiting(client: ClientProcess, { callers, mix }: { callers: number; mix: Mix }): Tally {
    return this.#repeat(callers, (tally, again) =>
      this.#call(client, mix, tally, () => this.world.queue.after(0.01, again)),
    );
  }

  /** Starts a job that makes `calls` calls at once, waits for all, and repeats. */
  batches(client: ClientProcess, { calls, mix }: { calls: number; mix: Mix }): Tally {
    return this.#repeat(1, (tally, again) => {
      let open = calls;
      for (let count = 0; count < calls; count++)
        this.#call(client, mix, tally, () => {
          if (--open === 0) this.world.queue.after(0.01, again);
        });
    });
  }

  #repeat(loops: number, step: (tally: Tally, again: () => void) => void): Tally {
    const [tally, period] = [new Tally(), this.#period];
    const again = (): void => {
      if (this.#period === period) step(tally, again);
    };
    for (let count = 0; count < loops; count++) again();
    return tally;
  }

  /** A success counts only within its period, and a failure always. */
  #call(client: ClientProcess, mix: Mix, tally: Tally, then: () => void): void {
    const [startMs, period] = [this.world.nowMs, this.#period];
    this.#processors.spend(client, "call");
    client.call(this.#nextOperation(mix), TIMEOUT_MS, (settled) => {
      if (!settled.ok) this.#processors.spend(client, "failure");
      if (!settled.ok) tally.errors.push(settled.code);
      else if (this.#period === period) tally.latenciesMs.push(this.world.nowMs - startMs);
      then();
    });
  }

  #nextOperation(mix: Mix): Operation {
    const key = `key:${this.#prng.below(KEYS)}`;
    const f = this.#prng.pick(mix);
    if (f === "get") return { f, key, read: "one" };
    if (f === "increment") return { f, key: `${key}:count`, by: 1, write: "quorum" };
    return { f: "set", key, value: "value", write: "quorum", ttlMs: 0, condition: "none" };
  }
}
