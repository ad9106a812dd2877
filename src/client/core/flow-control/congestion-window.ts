// Backpressure: the window of one link, which limits the work that a client has in flight at a node. Further
// calls wait in the client, where they delay no other client and no attempt timer runs.
//
//   window = the calls that are travelling + a fixed share that may wait at the node
//
// A reply shows which part of its latency was travel: the unloaded round trip, and this process's own lag. So
// the window doubles with each round trip while nothing waits at the node, however far away that is, and
// falls to the share when the node is the limit (FAST TCP: Wei, Jin, Low and Hegde, 2006).
//
// Sizes are costs, in plain reads (`link-load.ts`).

import { PATIENCE_MS } from "../../../core/shared/failover-timing.ts";

/**
 * One full frame. Half of it would make each call dearer, and twice as much delays other clients for nothing.
 */
export const SHARE = 128;
/** The smallest window, however often the node refuses. */
export const SIZE_MIN = 16;
/** A link has room for this many requests whatever they cost, so that large values overlap. */
export const CALLS_MIN = 4;
/** The largest window: half of the requests that a node allows in flight on one connection. */
export const WINDOW_MAX = 8_192;
/** Waiting this long counts as travel, so that a fast node does not run out of work between two frames. */
const SLACK_MS = 2;
/**
 * If even a request on an idle link takes longer, the node is slow however few calls it gets. The share then
 * grows with that latency, which keeps 2,500 calls a second flowing. The growth ends where calls would time
 * out.
 */
const SLOW_MS = 50;
/**
 * A refusal caps the window at this part of its size. Each round trip of replies raises the cap again.
 */
const AFTER_REFUSAL = 0.7;
const INCREASE = 8;

/** A new window holds one share for so much of the round trip, as if the node were slow, and at least two. */
const FIRST_SHARE_MS = 10;

/** What one reply says about the window. */
export interface Sample {
  readonly cost: number;
  readonly latencyMs: number;
  /** The part of the latency that a node without a queue may need. */
  readonly travelMs: number;
  /** The latency of the last request that found the link idle, unless a later reply was faster. */
  readonly idleMs: number;
  /** The cost of all requests in flight. */
  readonly used: number;
}

export class CongestionWindow {
  size = 2 * SHARE;
  #cap = WINDOW_MAX;
  #cutMs = Number.NEGATIVE_INFINITY;

  /** Sets the first size. A distant node has too few round trips within a timeout to grow from two shares. */
  opened(tripMs: number): void {
    this.size = Math.min(this.#cap, SHARE * Math.max(2, tripMs / FIRST_SHARE_MS));
  }

  /** Moves the window towards its target, by so much that one round trip of replies reaches it. */
  answered({ cost, latencyMs, travelMs, idleMs, used }: Sample): void {
    const weight = Math.min(1, cost / this.size);
    this.#cap = Math.min(WINDOW_MAX, this.#cap + INCREASE * weight);
    const travelling = this.size * Math.min(2, (travelMs + SLACK_MS) / latencyMs);
    // Late calls may wait for something else, such as a slot that is being copied. A third of their latency
    // counts, so that they leave room for the client's other calls.
    const slowMs = Math.max(latencyMs < PATIENCE_MS ? idleMs : 0, Math.min(latencyMs, PATIENCE_MS) / 3);
    const waiting = SHARE * Math.max(1, slowMs / SLOW_MS);
    const target = Math.min(this.#cap, travelling + waiting);
    // Light load does not prove that more would fit.
    if (target < this.size || 2 * used >= this.size) this.size += weight * (target - this.size);
  }

  /** Shrinks the window after the node has refused a call. Calls sent before the last cut say nothing new. */
  refused(sentMs: number, nowMs: number): void {
    if (sentMs <= this.#cutMs) return;
    this.#cutMs = nowMs;
    this.#cap = Math.max(SIZE_MIN, AFTER_REFUSAL * this.size);
    this.size = this.#cap;
  }
}
