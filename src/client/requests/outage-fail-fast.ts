// Fail-fast during an outage, when no node is reachable. If every call waited for its full timeout, a page
// that makes ten calls would take ten times as long. So only the first call of an outage does. Later calls
// count their timeout from the start of the outage: a one-second call fails immediately once the outage is a
// second old, while a one-minute call still outlasts a restart.
//
// A node that returns is still found: each call dials the disconnected addresses, and waits briefly for a
// dial that has just begun. A closed port refuses within a millisecond, so this costs almost nothing.

import type { ConnectionPool } from "../connections/connection-pool.ts";
import { RetryBudget } from "../flow-control/retry-budget.ts";

/** How long a call waits for a dial; within a data centre a node answers in a few milliseconds. */
const DIAL_MS_MAX = 200;
/**
 * During an outage, two calls per second may wait for the next reconnection attempt (about 50 ms away).
 * Otherwise every call could fail fast between two attempts, even though a node is back.
 */
const NEXT_DIALS = { perCall: 0, perSecond: 2, max: 2, start: 2 } as const;

export class Outage {
  readonly #links: ConnectionPool;
  readonly #nextDials: RetryBudget;
  /** The start of the last outage in which a call used up its full timeout. */
  #provenMs = Number.NaN;
  /** The time of the next dial, which calls wait for before they fail fast. */
  #nextDialMs = Number.NEGATIVE_INFINITY;

  constructor(links: ConnectionPool, nowMs: number) {
    this.#links = links;
    this.#nextDials = new RetryBudget(NEXT_DIALS, nowMs);
  }

  /** Records that a call timed out in this outage, so later calls fail fast. Returns true the first time. */
  prove(): boolean {
    const isFirst = this.#provenMs !== this.#links.outageSinceMs;
    this.#provenMs = this.#links.outageSinceMs;
    return isFirst;
  }

  /** Registers a call that starts waiting for a link. It may be allowed to wait for the next dial. */
  enter(allowedMs: number, nowMs: number): void {
    const { nextDialMs } = this.#links;
    const isDoomed = nowMs >= this.endsMs(allowedMs) && nextDialMs < Number.POSITIVE_INFINITY;
    if (isDoomed && this.#nextDials.take(nowMs)) this.#nextDialMs = nextDialMs;
  }

  /** When a call with a timeout of `allowedMs` fails fast in this outage; `Infinity` if it does not. */
  endsMs(allowedMs: number): number {
    const { outageSinceMs, lastDialMs } = this.#links;
    if (outageSinceMs !== this.#provenMs) return Number.POSITIVE_INFINITY;
    return Math.max(outageSinceMs + allowedMs, lastDialMs + DIAL_MS_MAX, this.#nextDialMs);
  }
}
