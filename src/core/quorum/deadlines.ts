// A request's start time and deadline, in the receiving node's monotonic clock. After the deadline the
// request must not take effect.

import type { Now } from "../state-machine.ts";

/** How long ago a write is assumed to have begun when its client does not know this node's clock yet. */
const BEGUN_MS_MAX = 2_000;

/** How far two clocks may drift apart between two measurements. */
const AHEAD_MS_MAX = 20;

/** When the client's call began, in this node's clock. If the client could not tell, assumes 2 s ago. */
export function knownBegunAt(begunAt: number, now: Now): number {
  return begunAt > 0 ? begunAt : Math.max(1, now.monoMs - BEGUN_MS_MAX);
}

/** Whether a request's deadline (0 for none) has passed. */
export function isTooLate(notAfter: number, now: Now): boolean {
  return notAfter > 0 && now.monoMs > notAfter;
}

/**
 * Whether the call's start time is in the future. Then this node was paused together with its clock: the
 * request may have waited for any length of time, and its caller may have completed it elsewhere.
 */
export function isFromAhead(begunAt: number, now: Now): boolean {
  return begunAt > now.monoMs + AHEAD_MS_MAX;
}
