// Draws keys from a Zipf distribution, as in real cache traffic: a few are hot, and most are rarely used.

import type { Prng } from "../../base/hashing/prng.ts";

/** Returns a generator of ranks from 0 to `keys - 1`. Rank r has the weight (r + 1)^-exponent. */
export function zipf({ keys, exponent }: Record<"keys" | "exponent", number>, prng: Prng): () => number {
  const sums = new Float64Array(keys);
  let sum = 0;
  for (let index = 0; index < keys; index++) {
    sum += (index + 1) ** -exponent;
    sums[index] = sum;
  }
  return () => {
    const at = (prng.below(2 ** 31) / 2 ** 31) * sum;
    let low = 0;
    let high = keys - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (sums[middle]! < at) low = middle + 1;
      else high = middle;
    }
    return low;
  };
}
