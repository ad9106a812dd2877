// The suspicion timeout: how long a suspect has to refute before it is declared dead (Lifeguard's
// LHA-Suspicion). A single accuser may itself be unhealthy, so it gives the suspect the longest time. Each
// further independent accuser shortens it, fast at first, down to the minimum once K others agree:
//
//   min = suspicionMult x probeInterval                          max = suspicionMaxMult x min
//   timeout(c) = max - (max - min) x ln(c + 1) / ln(K + 1)        c = accusers after the first, at most K
//   K = suspicionMult - 2, or 0 when fewer than K others could agree; with K = 0 the timeout is min
//
// In memberlist min grows with log10 n, to give updates time to spread. Here the suspect is told first, and
// its refutation reaches a thousand members within half a second (`npm run sim -- --nodes 1000`).
//
// Source: Lifeguard section 4; memberlist suspicion.go.

import type { MemberId } from "../../base/ids.ts";
import type { MembershipOptions } from "../options.ts";

/** The parameters of Lifeguard's suspicion timeout formula. */
export interface SuspicionTimes {
  readonly minMs: number;
  readonly maxMs: number;
  /** How many further members can shorten a suspicion timeout by confirming it (K in Lifeguard). */
  readonly confirmationsMax: number;
}

/** The suspicion timeout parameters for this many members, including this node and the suspect. */
export function suspicionTimes(members: number, options: MembershipOptions): SuspicionTimes {
  const minMs = options.suspicionMult * options.probeIntervalMs;
  const wanted = Math.max(0, options.suspicionMult - 2);
  const confirmationsMax = members - 2 < wanted ? 0 : wanted;
  return { minMs, maxMs: minMs * options.suspicionMaxMult, confirmationsMax };
}

/** The suspicion timeout, given how many members besides the first accuser confirmed the suspicion. */
export function suspicionTimeoutMs(times: SuspicionTimes, confirmations: number): number {
  if (times.confirmationsMax === 0) return times.minMs;
  const share = Math.log(confirmations + 1) / Math.log(times.confirmationsMax + 1);
  return Math.max(times.minMs, times.maxMs - (times.maxMs - times.minMs) * share);
}

/** The timer after which a suspected member is declared dead. Each confirmation shortens it. */
export class Suspicion {
  readonly #times: SuspicionTimes;
  readonly #accusers: Set<MemberId>;
  #startMs: number;
  #isPostponed = false;
  #notBeforeMs = 0;

  constructor(times: SuspicionTimes, accuser: MemberId, nowMs: number) {
    this.#times = times;
    this.#accusers = new Set([accuser]);
    this.#startMs = nowMs;
  }

  /** When the suspect is declared dead unless it refutes, in monotonic time. */
  get deadlineMs(): number {
    const timeoutMs = suspicionTimeoutMs(this.#times, this.#accusers.size - 1);
    return Math.max(this.#startMs + timeoutMs, this.#notBeforeMs);
  }

  /** The accusers so far, in order of arrival. */
  get accusers(): ReadonlySet<MemberId> {
    return this.#accusers;
  }

  /** Adds a member that confirms the suspicion. Returns false for a repeat, or if enough have already. */
  confirm(accuser: MemberId, nowMs: number): boolean {
    if (this.#accusers.has(accuser) || this.#accusers.size > this.#times.confirmationsMax) return false;
    this.#accusers.add(accuser);
    // The new confirmation shortens the timeout. Do not let the deadline move into the past: an overdue
    // deadline would be mistaken for a pause of this process.
    this.#notBeforeMs = Math.max(this.#notBeforeMs, nowMs);
    return true;
  }

  /** Extends the timeout by `ms` during which this node was stalled. */
  shift(ms: number): void {
    this.#startMs += ms;
  }

  /** Postpones the timeout to `untilMs`. Only once, so that repeated late timers cannot delay it forever. */
  postpone(untilMs: number): void {
    if (this.#isPostponed) return;
    this.#isPostponed = true;
    this.#notBeforeMs = Math.max(this.#notBeforeMs, untilMs);
  }
}
