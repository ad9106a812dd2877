// An open-loop load with default options: calls start at a fixed rate, however slowly earlier ones end.
// Unlike callers that wait for their replies, it does not relieve a cluster that has fallen behind.

import type { Operation } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import type { World } from "../world/world.ts";

const TIMEOUT_MS = 1_000;
const KEYS = 5_000;

export interface PacedLoadOptions {
  readonly callsPerSecond: number;
  /** The calls, which are made in turn. */
  readonly mix: readonly ("get" | "set" | "increment")[];
}

/** What became of the calls that started in one period. It fills as they end. */
export interface Period {
  calls: number;
  slowestMs: number;
  readonly errors: string[];
}

export class PacedLoad {
  readonly #world: World;
  readonly #client: ClientProcess;
  readonly #options: PacedLoadOptions;
  #count = 0;

  constructor(world: World, client: ClientProcess, options: PacedLoadOptions) {
    this.#world = world;
    this.#client = client;
    this.#options = options;
  }

  /** Runs the world under load. */
  run(ms: number): Period {
    const period: Period = { calls: 0, slowestMs: 0, errors: [] };
    const gapMs = 1_000 / this.#options.callsPerSecond;
    for (; period.calls * gapMs < ms; period.calls++) {
      const startMs = this.#world.nowMs;
      this.#client.call(this.#nextOperation(), TIMEOUT_MS, (settled) => {
        period.slowestMs = Math.max(period.slowestMs, this.#world.nowMs - startMs);
        if (!settled.ok) period.errors.push(settled.message);
      });
      this.#world.run(gapMs);
    }
    return period;
  }

  #nextOperation(): Operation {
    const { mix } = this.#options;
    const f = mix[++this.#count % mix.length]!;
    const key = `paced-${(this.#count * 7_919) % (KEYS + 1)}`;
    if (f === "get") return { f, key, read: "one" };
    if (f === "increment") return { f, key: `${key}-count`, by: 1, write: "quorum" };
    return { f, key, value: `${this.#count}`, write: "quorum", ttlMs: 0, condition: "none" };
  }
}
