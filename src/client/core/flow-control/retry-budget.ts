// Retry budget: a token bucket that keeps retries from worsening an overload (Google SRE book, "Addressing
// cascading failures"; Finagle's RetryBudget). New calls add tokens. Retrying an unanswered request takes a
// token, and so does each further pass over the candidate nodes. Hedged reads have a smaller bucket of their
// own (retry-policy.ts). Failover after a broken connection or a redirect takes no token, because it adds no
// load to a slow node.

/** The parameters of a token bucket. Each retry or hedged read costs one token. */
export interface BudgetLimits {
  /** Tokens added per call. */
  readonly perCall: number;
  readonly perSecond: number;
  readonly max: number;
  readonly start: number;
}

export const RETRIES: BudgetLimits = Object.freeze({
  // Each call earns 0.2 tokens, so retries add at most 20 % to the load.
  perCall: 0.2,
  // A minimum refill rate, so that a client with few calls can still fail over.
  perSecond: 20,
  // The bucket's capacity: enough to retry a fifth of 60,000 calls/s while a node stalls for 150 ms.
  max: 2_000,
  // The initial tokens: enough for 512 concurrent callers to retry once each.
  start: 600,
});

/**
 * The budget for hedged reads (slow reads also sent to a second replica): one read in twenty. The cap of 100
 * is about the number of reads that are delayed when one node of three stalls.
 */
export const HEDGES: BudgetLimits = Object.freeze({ perCall: 0.05, perSecond: 0, max: 100, start: 10 });

export class RetryBudget {
  readonly #limits: BudgetLimits;
  #tokens: number;
  #filledMs: number;

  constructor(limits: BudgetLimits, nowMs: number) {
    this.#limits = limits;
    this.#tokens = limits.start;
    this.#filledMs = nowMs;
  }

  /** Adds the tokens that a new call earns. */
  deposit(): void {
    this.#tokens = Math.min(this.#limits.max, this.#tokens + this.#limits.perCall);
  }

  /** Takes one token; false when there is none. */
  take(nowMs: number): boolean {
    const filled = this.#tokens + ((nowMs - this.#filledMs) / 1000) * this.#limits.perSecond;
    this.#tokens = Math.min(this.#limits.max, filled);
    this.#filledMs = nowMs;
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }
}
