// Fills a cache with keys that nobody reads, and keeps adding some, so that it evicts throughout a benchmark.

import { setTimeout as sleep } from "node:timers/promises";
import { retry } from "../load/bulk-retries.ts";
import type { LoadTarget } from "../load/client-interface.ts";
import type { SubjectOptions } from "./system-under-test.ts";

/** A lower bound on what an entry takes beside its value. */
const ENTRY_EXTRA_BYTES = 56;
const BATCH_BYTES = 256 * 1024;
/** While the benchmark runs, this many keys are added after each pause: about 500 a second. */
const TRICKLE_KEYS = 10;
const TRICKLE_PAUSE_MS = 20;

export class Filler {
  readonly #target: LoadTarget;
  readonly #options: SubjectOptions;
  #count = 0;
  #isStopped = false;

  constructor(target: LoadTarget, options: SubjectOptions) {
    this.#target = target;
    this.#options = options;
  }

  /** Resolves once the cache is full, and goes on writing until {@link stop}. */
  async start(onProgress?: (share: number) => void): Promise<void> {
    const { fullBytes = 0, nodes, copies, valueBytes } = this.#options;
    const entryBytes = valueBytes + ENTRY_EXTRA_BYTES;
    const countMin = (fullBytes * Math.max(1, nodes / copies)) / entryBytes;
    while (this.#count < countMin) {
      onProgress?.(this.#count / countMin);
      const batch = this.#next(Math.ceil(BATCH_BYTES / entryBytes));
      await retry(() => this.#target.setMany(batch));
    }
    void this.#trickle();
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #trickle(): Promise<void> {
    // The measured calls report an outage, so these need not.
    while (!this.#isStopped)
      await Promise.allSettled([this.#target.setMany(this.#next(TRICKLE_KEYS)), sleep(TRICKLE_PAUSE_MS)]);
  }

  #next(length: number): (readonly [string, string])[] {
    const value = "f".repeat(this.#options.valueBytes);
    return Array.from({ length }, () => [`filler:${this.#count++}`, value]);
  }
}
