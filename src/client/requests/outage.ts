// How long calls wait while no node can be reached. If each took its whole time, a page that makes ten of
// them would take ten times as long. So only the first call of an outage gets its time. After it, a call
// waits as if it had begun with the outage: one that may take a second fails at once when no node has been
// there for a second, and one that may take a minute still outlasts a restart.
//
// A node that is back is found nevertheless: each call has whatever is not connected dialled, and waits for a
// moment for a dial that has just begun. Who does not listen refuses within a millisecond, so that costs next
// to nothing.

import type { LinkTable } from "../connections/link-table.ts";
import { RetryBudget } from "../flow-control/retry-budget.ts";

/** So long a dial is waited for; within one room a node answers in a few milliseconds. */
const DIAL_MS_MAX = 200;
/**
 * An address is not dialled again at once. A call that comes right after a dial would fail without one of its
 * own, perhaps just as a node has come back. So twice a second the calls of the moment wait for the next
 * dial, some 50 ms.
 */
const NEXT_DIALS = { perCall: 0, perSecond: 2, max: 2, start: 2 } as const;

export class Outage {
  readonly #links: LinkTable;
  readonly #nextDials: RetryBudget;
  /** When the outage began in which a call waited for its whole time in vain. */
  #provenMs = Number.NaN;
  /** The next dial that is waited for. */
  #nextDialMs = Number.NEGATIVE_INFINITY;

  constructor(links: LinkTable, nowMs: number) {
    this.#links = links;
    this.#nextDials = new RetryBudget(NEXT_DIALS, nowMs);
  }

  /** A call has waited for its whole time in vain. Returns whether it is the first of this outage. */
  prove(): boolean {
    const isFirst = this.#provenMs !== this.#links.awaySinceMs;
    this.#provenMs = this.#links.awaySinceMs;
    return isFirst;
  }

  /** A call that may take so long begins to wait. Whatever could be dialled has been. */
  enter(allowedMs: number, nowMs: number): void {
    const { nextDialMs } = this.#links;
    const isDoomed = nowMs >= this.endsMs(allowedMs) && nextDialMs < Number.POSITIVE_INFINITY;
    if (isDoomed && this.#nextDials.take(nowMs)) this.#nextDialMs = nextDialMs;
  }

  /** When calls that may take so long are to give up; `Infinity` for at their deadlines. */
  endsMs(allowedMs: number): number {
    const { awaySinceMs, lastDialMs } = this.#links;
    if (awaySinceMs !== this.#provenMs) return Number.POSITIVE_INFINITY;
    return Math.max(awaySinceMs + allowedMs, lastDialMs + DIAL_MS_MAX, this.#nextDialMs);
  }
}
