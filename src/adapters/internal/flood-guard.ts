// Refuses a flood of calls over a rate limit without asking the cluster each time. A counter only rises until
// its window ends, so the answer is known. Another process may reset it, so the cluster is asked again after
// a second, and then also gets the calls that were refused here.

import { LRUCache } from "lru-cache";

/** The first calls over a limit go to the cluster, so that an ordinary visitor sees a reset at once. */
const EXCESS_CALLS_MIN = 3;
const RECHECK_MS = 1_000;
/** With more flooding visitors, the calls of the least recent one go to the cluster again. */
const VISITORS_MAX = 1_024;

export interface Window {
  readonly count: number;
  /** Unix time in milliseconds at which the rate limit window ends; 0 if it never ends. */
  readonly endsAt: number;
}

interface Flood extends Window {
  readonly recheckAt: number;
  /** The calls that the cluster has not counted yet. */
  unsent: number;
}

/** The counters that this process has seen far over their limit, by name. */
export class FloodGuard {
  /** Created by the first flood, because Fastify has a store for each route. */
  #floods: LRUCache<string, Flood> | undefined;

  /** Counts one call: here during a flood, and otherwise with `send`. */
  async count(name: string, limit: number, send: (by: number) => Promise<Window>): Promise<Window> {
    const flood = this.#floods?.get(name);
    if (flood !== undefined && flood.count > limit && Date.now() < flood.recheckAt)
      return { count: flood.count + ++flood.unsent, endsAt: flood.endsAt };
    this.forget(name);
    let window = await send(1);
    // Calls of an earlier window, or from before a reset, must not count.
    if (flood?.endsAt === window.endsAt && flood.unsent > 0) window = await send(flood.unsent);
    if (window.count >= limit + EXCESS_CALLS_MIN) {
      const recheckAt = Math.min(window.endsAt, Date.now() + RECHECK_MS);
      this.#floods ??= new LRUCache({ max: VISITORS_MAX });
      this.#floods.set(name, { ...window, recheckAt, unsent: this.unsentIn(name, window) });
    }
    return window;
  }

  /** Returns how many calls of this window were counted only here. */
  unsentIn(name: string, { endsAt }: Window): number {
    const flood = this.#floods?.peek(name);
    return flood?.endsAt === endsAt ? flood.unsent : 0;
  }

  /** Takes back a call that was counted only here, and returns whether there was one. */
  maybeRefund(name: string): boolean {
    const flood = this.#floods?.peek(name);
    if (flood === undefined || flood.unsent === 0) return false;
    flood.unsent--;
    return true;
  }

  forget(name: string): void {
    this.#floods?.delete(name);
  }

  clear(): void {
    this.#floods = undefined;
  }
}
