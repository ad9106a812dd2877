// Virtual time: runs events in time order. Simultaneous events run in a seeded random order, so that no run
// relies on an order that a real system does not guarantee.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { Heap } from "../../../src/base/structures/heap.ts";

interface Event {
  readonly atMs: number;
  readonly tie: number;
  readonly sequence: number;
  readonly run: () => void;
}

/** The event queue that all processes of a simulation run share. */
export class EventQueue {
  #nowMs = 0;
  #count = 0;
  #sequence = 0;
  readonly #prng: Prng;
  readonly #heap = new Heap<Event>((a, b) => a.atMs - b.atMs || a.tie - b.tie || a.sequence - b.sequence);

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Virtual ms since the run began. */
  get nowMs(): number {
    return this.#nowMs;
  }

  /** Events carried out so far. */
  get count(): number {
    return this.#count;
  }

  /** Carries out `run` at the given instant, or now if that has passed. */
  at(atMs: number, run: () => void): void {
    this.#heap.push({
      atMs: Math.max(atMs, this.#nowMs),
      tie: this.#prng.uint32(),
      sequence: this.#sequence++,
      run,
    });
  }

  after(ms: number, run: () => void): void {
    this.at(this.#nowMs + ms, run);
  }

  /**
   * Runs the next event if it is due by `untilMs`, and otherwise advances the clock to `untilMs`. Returns
   * whether an event ran.
   */
  step(untilMs: number): boolean {
    const next = this.#heap.peek();
    if (next === undefined || next.atMs > untilMs) {
      this.#nowMs = Math.max(this.#nowMs, untilMs);
      return false;
    }
    this.#heap.pop();
    this.#nowMs = next.atMs;
    this.#count++;
    next.run();
    return true;
  }
}
