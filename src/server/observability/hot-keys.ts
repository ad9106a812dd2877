// Hot key detection: finds the most read keys by sampling.
//
// Uses Space-Saving (Metwally, Agrawal and El Abbadi), which keeps k counters. A new key replaces the key
// with the lowest count, and inherits that count. So counts can only be overestimates, and a key with more
// than 1/k of the samples is always tracked.

import { hasGrantedPrefix } from "../../base/connection/acl-grants.ts";
import { describeKey } from "../../base/keys/redis-key-encoding.ts";
import { escapeControls } from "../../base/text/escape-controls.ts";
import { maskKey } from "./mask-key.ts";
import type { MetricsOptions, MetricWriter } from "./metric-writer.ts";

/** One in this many reads is sampled. The gaps are random, because reads often repeat in a pattern. */
const SAMPLED = 64;
const COUNTERS = 64;
const HALF_LIFE_MS = 10_000;
const SHOWN = 10;
/** Keys with a smaller fraction of all reads are not reported as hot: they may be sampling noise. */
const SHARE_MIN = 0.02;
/** Samples that a key needs for a metric. On a quiet node every sampled key has a large share. */
const METRIC_SAMPLES_MIN = 8;

interface Counter {
  count: number;
  /** The part of `count` that was not inherited. */
  own: number;
}

type Ranking = readonly (readonly [key: string, share: number])[];

/** Estimates the most read keys and their share of all reads. */
export class HotKeys {
  readonly #counters = new Map<string, Counter>();
  #reads = 0;
  #samples = 0;
  #lastDecay = { atMs: Number.NEGATIVE_INFINITY, reads: 0 };
  #nextSampled = SAMPLED;
  readonly #random: () => number;

  constructor(random: () => number = Math.random) {
    this.#random = random;
  }

  read(key: string): void {
    if (++this.#reads === this.#nextSampled) this.#sample(key);
  }

  /** Halves all counts once per half-life, or drops them if nothing was read. Takes monotonic time. */
  decay(nowMs: number): void {
    if (nowMs < this.#lastDecay.atMs + HALF_LIFE_MS) return;
    const factor = this.#reads === this.#lastDecay.reads ? 0 : 0.5;
    this.#lastDecay = { atMs: nowMs, reads: this.#reads };
    this.#samples *= factor;
    for (const [key, counter] of this.#counters) {
      counter.count *= factor;
      counter.own *= factor;
      if (counter.count < 1) this.#counters.delete(key);
    }
  }

  /** The hottest keys, each with its share of all reads from 0 to 1, the largest first. */
  top(samplesMin = 0): Ranking {
    return [...this.#counters]
      .filter(([, { count, own }]) => own >= samplesMin && count >= SHARE_MIN * this.#samples)
      .map(([key, { count }]) => [describeKey(key), count / this.#samples] as const)
      .sort((a, b) => b[1] - a[1])
      .slice(0, SHOWN);
  }

  write(writer: MetricWriter, { grants, hasWholeKeys = false }: MetricsOptions = {}): void {
    const help = "Estimated share of this node's reads that go to the most read key with this prefix";
    writer.metric("ringhold_hot_key_share", "gauge", help);
    const labels = new Set<string>();
    for (const [key, share] of this.top(METRIC_SAMPLES_MIN)) {
      // The format has an escape of its own only for the line feed.
      const label = hasWholeKeys ? key.replaceAll(/[^\n]+/g, escapeControls) : maskKey(key);
      if (!hasGrantedPrefix(grants, key) || labels.has(label)) continue;
      labels.add(label);
      writer.sample("ringhold_hot_key_share", { key: label }, share);
    }
  }

  #sample(key: string): void {
    this.#nextSampled += 1 + Math.floor(this.#random() * (2 * SAMPLED - 1));
    this.#samples++;
    const counter = this.#counters.get(key) ?? { count: this.#makeRoom(), own: 0 };
    counter.count++;
    counter.own++;
    this.#counters.set(key, counter);
  }

  /** Frees a counter if all are in use, and returns the count that the next key inherits. */
  #makeRoom(): number {
    if (this.#counters.size < COUNTERS) return 0;
    const [key, { count }] = [...this.#counters].reduce((a, b) => (b[1].count < a[1].count ? b : a));
    this.#counters.delete(key);
    return count;
  }
}
