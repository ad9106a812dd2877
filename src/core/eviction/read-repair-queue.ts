// Keys whose value on this node may be stale, because another replica purged a newer version. This node does
// not serve such a key from its local copy until a quorum read has repaired the key.

import type { Now } from "../state-machine.ts";

/** The most keys in the queue. If a further key may be stale, its slot is flagged for anti-entropy. */
const SUSPECTS_MAX = 65_536;
/** Maximum number of read repairs in flight. */
const SUSPECT_REPAIRS_MAX = 64;
/** Pause before the next read repair, after one has failed to reach a quorum. */
const PAUSE_MS = 500;

/** Repairs one key. Calls `then` once, with whether the key needs no further repair. */
export type RepairKey = (key: string, now: Now, then: (isRepaired: boolean, now: Now) => void) => void;

export class ReadRepairQueue {
  readonly #repair: RepairKey;
  readonly #keys = new Set<string>();
  /** A stack of the keys whose read repair has not started. */
  #waiting: string[] = [];
  /** Keys whose read repair failed. They are retried after all other keys. */
  #failed: string[] = [];
  #running = 0;
  #resumeMs = Number.NEGATIVE_INFINITY;

  constructor(repair: RepairKey) {
    this.#repair = repair;
  }

  get size(): number {
    return this.#keys.size;
  }

  has(key: string): boolean {
    return this.#keys.size > 0 && this.#keys.has(key);
  }

  /** Queues the key for read repair. Returns false if the queue is full. */
  add(key: string): boolean {
    if (this.#keys.has(key)) return true;
    if (this.#keys.size >= SUSPECTS_MAX) return false;
    this.#keys.add(key);
    this.#waiting.push(key);
    return true;
  }

  /** Starts queued read repairs, up to the concurrency limit. Call it at the end of each step. */
  flush(now: Now): void {
    if (this.#keys.size === 0 || now.monoMs < this.#resumeMs) return;
    if (this.#waiting.length === 0) [this.#waiting, this.#failed] = [this.#failed, []];
    while (this.#running < SUSPECT_REPAIRS_MAX && this.#waiting.length > 0) {
      const key = this.#waiting.pop()!;
      this.#running++;
      this.#repair(key, now, (isRepaired, at) => this.#ended(key, isRepaired, at));
    }
  }

  #ended(key: string, isRepaired: boolean, now: Now): void {
    this.#running--;
    if (isRepaired) {
      this.#keys.delete(key);
    } else {
      this.#failed.push(key);
      this.#resumeMs = now.monoMs + PAUSE_MS;
    }
  }
}
