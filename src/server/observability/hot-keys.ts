// Hot key detection: finds the most read keys by sampling.
//
// Uses Space-Saving (Metwally, Agrawal and El Abbadi), which keeps k counters. A new key replaces the key
// with the lowest count, and inherits that count, so a key with more than 1/k of the reads is always tracked.
// A key's share counts only its own samples. A quiet node samples every read, and a busy one fewer: a sample
// then stands for many.

import { maySeeKey } from "../../base/connection/acl-grants.ts";
import { describeKey } from "../../base/keys/redis-key-encoding.ts";
import { escapeControls } from "../../base/text/escape-controls.ts";
import { maskKey } from "./mask-key.ts";
import type { MetricsOptions, MetricWriter } from "./metric-writer.ts";

/** The mean gap between samples is the recent reads divided by this, which is enough to measure 2 %. */
const SAMPLES_WANTED = 1_024;
/** The largest mean gap. The gaps are random, because reads often repeat in a pattern. */
const GAP_MAX = 64;
const COUNTERS = 64;
const HALF_LIFE_MS = 10_000;
const SHOWN = 10;
/** A key is not hot with a smaller fraction of the reads, or with fewer samples, which chance can produce. */
const SHARE_MIN = 0.02;
const SAMPLES_MIN = 8;

interface Counter {
  /** Reads of the keys that had this counter before. */
  inherited: number;
  reads: number;
  samples: number;
}

type Ranking = readonly (readonly [key: string, share: number])[];

/** Estimates the most read keys and their share of all reads. */
export class HotKeys {
  readonly #counters = new Map<string, Counter>();
  #recentReads = 0;
  /** The mean gap, which is the number of reads that a sample stands for. */
  #gap = 1;
  #untilSample = 1;
  #isRead = false;
  #readMs = 0;
  #decayedMs: number | undefined;
  readonly #random: () => number;

  constructor(random: () => number = Math.random) {
    this.#random = random;
  }

  /** The reads that the shares refer to. They decay alike on all nodes, so nodes can be weighted by them. */
  get recentReads(): number {
    return this.#recentReads;
  }

  read(key: string): void {
    this.#isRead = true;
    if (--this.#untilSample === 0) this.#sample(key);
  }

  /** Lets all counts decay, and drops them after a half-life without a read. Takes monotonic time. */
  decay(nowMs: number): void {
    if (this.#isRead) this.#readMs = nowMs;
    this.#isRead = false;
    const isIdle = nowMs - this.#readMs >= HALF_LIFE_MS;
    const factor = isIdle ? 0 : 0.5 ** ((nowMs - (this.#decayedMs ?? nowMs)) / HALF_LIFE_MS);
    this.#decayedMs = nowMs;
    this.#recentReads *= factor;
    if (isIdle) this.#counters.clear();
    for (const counter of this.#counters.values()) {
      counter.inherited *= factor;
      counter.reads *= factor;
      counter.samples *= factor;
    }
  }

  /** The hottest keys as they are stored, each with its share of all reads from 0 to 1, the largest first. */
  top(): Ranking {
    return [...this.#counters]
      .filter(([, { reads, samples }]) => samples >= SAMPLES_MIN && reads >= SHARE_MIN * this.#recentReads)
      .map(([key, { reads }]) => [key, reads / this.#recentReads] as const)
      .sort((a, b) => b[1] - a[1])
      .slice(0, SHOWN);
  }

  /** The reads of each tracked key that is not in {@link top}, and was sampled within about a half-life. */
  otherReads(): readonly number[] {
    const top = new Map(this.top());
    return (
      [...this.#counters]
        .filter(([key, { samples }]) => samples >= 0.5 && !top.has(key))
        // Any part of the inherited count can be the key's own.
        .map(([, { reads, inherited }]) => Math.round(reads + inherited / 2))
    );
  }

  write(writer: MetricWriter, { grants, hasWholeKeys = false }: MetricsOptions = {}): void {
    const help = "Estimated share of this node's reads that go to the most read key with this prefix";
    writer.metric("ringhold_hot_key_share", "gauge", help);
    const labels = new Set<string>();
    for (const [stored, share] of this.top()) {
      const key = describeKey(stored);
      // The format has an escape of its own only for the line feed.
      const name = hasWholeKeys ? key.replaceAll(/[^\n]+/g, escapeControls) : maskKey(key);
      const label = maySeeKey(grants, stored) ? name : "*";
      if (labels.has(label)) continue;
      labels.add(label);
      writer.sample("ringhold_hot_key_share", { key: label }, share);
    }
  }

  #sample(key: string): void {
    const counter = this.#counters.get(key) ?? { inherited: this.#makeRoom(), reads: 0, samples: 0 };
    counter.reads += this.#gap;
    counter.samples++;
    this.#counters.set(key, counter);
    this.#recentReads += this.#gap;
    this.#gap = Math.min(GAP_MAX, Math.ceil(this.#recentReads / SAMPLES_WANTED));
    this.#untilSample = 1 + Math.floor(this.#random() * (2 * this.#gap - 1));
  }

  /** Frees a counter if all are in use, and returns the count that the next key inherits. */
  #makeRoom(): number {
    if (this.#counters.size < COUNTERS) return 0;
    let [lowestKey, lowest] = ["", Number.POSITIVE_INFINITY];
    this.#counters.forEach(({ inherited, reads }, key) => {
      if (inherited + reads >= lowest) return;
      lowestKey = key;
      lowest = inherited + reads;
    });
    this.#counters.delete(lowestKey);
    return lowest;
  }
}
