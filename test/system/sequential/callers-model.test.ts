// Checks random calls of `getOrSet`, locks and `close` against a small model, on real nodes of which some
// stop. The seed determines the calls and their delays. The model has a data source with one number per key,
// which a writer increments before it deletes the cached key. It allows one holder per lock.

import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { Prng } from "../../../src/base/hashing/prng.ts";
import { type Cache, CacheError, connect, type Lock } from "../../../src/index.ts";
import { startThree, stopNodes } from "../../support/redis-nodes.ts";
import { countRequests } from "../../support/request-count.ts";

const CALLERS = 20;
const CALLS_EACH = 20;
const PAUSE_MS_MAX = 30;
const REQUESTS_PER_CALL_MAX = 8;
const KEYS = ["a", "b", "c"];

class SourceError extends Error {}

class Model {
  readonly faults: string[] = [];
  readonly counts = { values: 0, locks: 0, deletes: 0 };
  readonly #source = new Map(KEYS.map((key) => [key, { number: 0, deletedUpTo: 0 }]));
  readonly #returned = new Set<object>();
  readonly #holders = new Map<string, Lock>();

  async load(cache: Cache, prng: Prng): Promise<void> {
    const key = prng.pick(KEYS)!;
    const row = this.#source.get(key)!;
    const kind = prng.chance(0.7) ? "value" : prng.pick(["nothing", "throws", "hangs"])!;
    const loadMs = prng.below(60);
    const load = async () => {
      const { number } = row;
      await (kind === "hangs" ? new Promise(() => {}) : sleep(loadMs));
      if (kind === "throws") throw new SourceError();
      return kind === "nothing" ? undefined : { number };
    };
    const signal = kind === "hangs" || prng.chance(0.2) ? AbortSignal.timeout(prng.below(80)) : undefined;
    // A caller that joins another caller's hung load waits at most its own `loadTimeout`.
    const options = { signal, ttl: 20 + prng.below(200), loadTimeout: 300 };
    const { deletedUpTo } = row;

    const value = await cache.getOrSet(key, load, options).catch((error) => this.#expect(error, signal));
    if (value === undefined) return;
    this.counts.values++;
    if (this.#returned.has(value)) this.faults.push("two callers share an object");
    this.#returned.add(value);
    // A load that bypasses the cache does not see the deletes of other clients.
    const wasCacheUsed = cache.stats().loadsAlone === 0;
    if (value.number < deletedUpTo && wasCacheUsed) this.faults.push(`${key} is from before its delete`);
  }

  async change(cache: Cache, prng: Prng): Promise<void> {
    const key = prng.pick(KEYS)!;
    const row = this.#source.get(key)!;
    const number = ++row.number;
    if ((await cache.delete(key).catch((error) => this.#expect(error))) === undefined) return;
    this.counts.deletes++;
    row.deletedUpTo = Math.max(row.deletedUpTo, number);
  }

  async lock(cache: Cache, prng: Prng): Promise<void> {
    const name = prng.pick(KEYS)!;
    const signal = prng.chance(0.2) ? AbortSignal.timeout(prng.below(50)) : undefined;
    const options = { signal, wait: prng.pick([0, 30, 2_000])! };
    const holdMs = prng.below(10);
    const lock = await cache.lock(name, options).catch((error) => this.#expect(error, signal));
    if (lock === undefined) return;
    this.counts.locks++;
    const before = this.#holders.get(name);
    if (before?.signal.aborted === false && !lock.signal.aborted) this.faults.push(`${name} has two holders`);
    if (!lock.signal.aborted) this.#holders.set(name, lock);
    await sleep(holdMs);
    await lock.release();
  }

  #expect(error: unknown, signal?: AbortSignal): undefined {
    const isOwnAbort = signal?.aborted === true && error === signal.reason;
    if (!(isOwnAbort || error instanceof CacheError || error instanceof SourceError))
      this.faults.push(`a call failed with ${String(error)}`);
  }
}

afterEach(stopNodes);

test.each([
  { seed: 1, lost: 0 },
  { seed: 2, lost: 1 },
  { seed: 3, lost: 2 },
])(
  "every call settles and keeps its promises with seed $seed and $lost nodes lost",
  async ({ seed, lost }) => {
    const prng = new Prng(seed);
    const model = new Model();
    const onUnhandled = (reason: unknown) => model.faults.push(`unhandled: ${String(reason)}`);
    process.on("unhandledRejection", onUnhandled);
    onTestFinished(() => void process.off("unhandledRejection", onUnhandled));
    const nodes = await startThree();
    const clients = await Promise.all([1, 2, 3].map(() => connect(nodes[0]!.url, { read: "quorum" })));
    // The faults to inject, keyed by the number of the call that each one precedes.
    const troubles = new Map(
      [() => clients[2]!.close(), ...nodes.slice(3 - lost).map((node) => () => node.stop())].map(
        (trouble, index) => [200 + 40 * index + prng.below(40), trouble],
      ),
    );
    const troubled: (Promise<void> | undefined)[] = [];

    await Promise.all(
      Array.from({ length: CALLERS }, async () => {
        const own = new Prng(prng.below(2 ** 31));
        for (let call = 0; call < CALLS_EACH; call++) {
          await sleep(own.below(PAUSE_MS_MAX));
          troubled.push(troubles.get(troubled.length)?.());
          await model[own.pick(["load", "load", "load", "change", "lock"] as const)!](
            own.pick(clients)!,
            own,
          );
        }
      }),
    );
    await Promise.all(troubled);
    await Promise.all(clients.map((cache) => cache.close()));

    expect(model.faults).toEqual([]);
    for (const count of Object.values(model.counts)) expect(count).toBeGreaterThan(0);
    expect(await countRequests(nodes.slice(0, 3 - lost))).toBeLessThan(
      REQUESTS_PER_CALL_MAX * CALLERS * CALLS_EACH,
    );
  },
  60_000,
);
