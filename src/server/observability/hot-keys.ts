// Hot key detection: finds the most read keys by sampling.
//
// Uses Space-Saving (Metwally, Agrawal and El Abbadi), which keeps k counters. A new key replaces the key
// with the lowest count, and inherits that count. So counts can only be overestimates, and a key with more
// than 1/k of the samples is always tracked.

import { type Grants, hasGrantedPrefix } from "../../base/connection/acl-grants.ts";
import { describeKey } from "../../base/keys/redis-key-encoding.ts";
import type { MetricWriter } from "./metric-writer.ts";

/** One in this many reads is sampled. Must be a power of two. */
const SAMPLED = 64;
const COUNTERS = 64;
/** After this many samples all counts are halved, so that formerly hot keys decay. */
const SAMPLES_MAX = 8_192;
const SHOWN = 10;
/** Keys with a smaller fraction of all reads are not reported as hot: they may be sampling noise. */
const SHARE_MIN = 0.02;

/** Estimates the most read keys and their share of all reads. */
export class HotKeys {
  readonly #counts = new Map<string, number>();
  #reads = 0;
  #samples = 0;

  read(key: string): void {
    if ((++this.#reads & (SAMPLED - 1)) === 0) this.#sample(key);
  }

  #sample(key: string): void {
    this.#samples++;
    const count = this.#counts.get(key);
    if (count !== undefined || this.#counts.size < COUNTERS) {
      this.#counts.set(key, (count ?? 0) + 1);
    } else {
      const [least, fewest] = [...this.#counts].reduce((a, b) => (b[1] < a[1] ? b : a));
      this.#counts.delete(least);
      this.#counts.set(key, fewest + 1);
    }
    if (this.#samples < SAMPLES_MAX) return;
    this.#samples /= 2;
    for (const [each, old] of this.#counts) this.#counts.set(each, old / 2);
  }

  /** The hottest keys, each with its share of all reads from 0 to 1, the largest first. */
  top(): readonly (readonly [key: string, share: number])[] {
    return [...this.#counts]
      .map(([key, count]) => [describeKey(key), count / this.#samples] as const)
      .filter(([, share]) => share >= SHARE_MIN)
      .sort((a, b) => b[1] - a[1])
      .slice(0, SHOWN);
  }

  write(writer: MetricWriter, grants?: Grants): void {
    const help = "Estimated share of this node's reads that go to its most read keys";
    writer.metric("ringhold_hot_key_share", "gauge", help);
    for (const [key, share] of this.top())
      if (hasGrantedPrefix(grants, key)) writer.sample("ringhold_hot_key_share", { key }, share);
  }
}
