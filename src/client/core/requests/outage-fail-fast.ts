// Fail-fast during an outage, when no node is reachable. Without it, a web request that makes ten cache calls
// would wait for ten timeouts. Only the first call of an outage waits for its full timeout. Later calls count
// their timeout from the start of the outage. For example, after one second of outage, a call with a
// one-second timeout fails immediately, while a call with a one-minute timeout keeps waiting.
//
// The client still notices when a node returns: each call tries to reconnect, and waits briefly for the
// result. A closed port refuses within a millisecond, so this costs almost nothing.

import { RetryBudget } from "../flow-control/retry-budget.ts";
import type { ConnectionPool } from "../links/connection-pool.ts";

/** How long a call waits for a dial; within a data centre a node answers in a few milliseconds. */
const DIAL_MS_MAX = 200;
/**
 * During an outage, two calls per second may wait for the next reconnection attempt (about 50 ms) instead of
 * failing at once. This lets a call succeed when a node is back but the client has not reconnected yet.
 */
const NEXT_DIALS = { perCall: 0, perSecond: 2, max: 2, start: 2 } as const;

export class OutageFailFast {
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

  /** Registers a call that waits for a connection. A few such calls may wait for the next reconnect. */
  enter(allowedMs: number, nowMs: number): void {
    const { nextDialMs } = this.#links;
    const isDoomed = nowMs >= this.endsMs(allowedMs) && nextDialMs < Number.POSITIVE_INFINITY;
    if (isDoomed && this.#nextDials.take(nowMs)) this.#nextDialMs = nextDialMs;
  }

  /** The time at which a call with timeout `allowedMs` fails early in this outage; `Infinity` for never. */
  endsMs(allowedMs: number): number {
    const { outageSinceMs, lastDialMs } = this.#links;
    if (outageSinceMs !== this.#provenMs) return Number.POSITIVE_INFINITY;
    return Math.max(outageSinceMs + allowedMs, lastDialMs + DIAL_MS_MAX, this.#nextDialMs);
  }
}
