// The calls of the tables `job` and `overload`.

import { Prng } from "../../src/base/hashing/prng.ts";
import type { Target } from "../../src/benchmarks/load/client-interface.ts";
import type { Load } from "../../src/benchmarks/load/load-driver.ts";
import { textOf } from "../../src/benchmarks/load/workload.ts";

const ROW = "r".repeat(300);
const DOCUMENT = "p".repeat(50_000);

export const LOADS = {
  /** The application beside a batch job. */
  users: (target) => ({
    rate: 1_000,
    make: (index) =>
      index % 5 === 0 ? target.set(`user:${index / 5}`, ROW) : target.get(`user:${index % 1_000}`),
  }),
  sets: (target) =>
    job({ name: "sets", size: 10_000, keys: 300_000 }, (keys) =>
      target.setMany(keys.map((key) => [key, ROW])),
    ),
  documents: (target) =>
    job({ name: "documents", size: 200, keys: 2_000 }, (keys) =>
      target.setMany(keys.map((key) => [key, DOCUMENT])),
    ),
  increments: (target) =>
    job({ name: "increments", size: 2_000, keys: 2_000 }, (keys) => Promise.all(keys.map(target.increment))),
  /** Half gets and half sets, at a rate that neither the cache nor the caller may reach. */
  overload(target) {
    const [prng, value] = [new Prng(1), textOf(100)];
    const keys = Array.from({ length: 20_000 }, (_, index) => `key:${index}`);
    return {
      backlogMax: { turnMs: 20, overdueMs: 100 },
      timesOnlySuccesses: true,
      make: () => (prng.chance(0.5) ? target.set(prng.pick(keys)!, value) : target.get(prng.pick(keys)!)),
    };
  },
} satisfies Record<string, (target: Target) => Load>;
export type LoadName = keyof typeof LOADS;

/** A batch job, which writes one batch of `size` keys after another. */
function job(
  { name, size, keys }: { readonly name: string; readonly size: number; readonly keys: number },
  write: (keys: readonly string[]) => Promise<unknown>,
): Load {
  return {
    make: (batch) =>
      write(Array.from({ length: size }, (_, index) => `${name}:${(batch * size + index) % keys}`)),
    weigh: () => size,
  };
}
