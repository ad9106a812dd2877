// The times that a request carries, in the receiving node's monotonic clock: when its call began, and the
// last instant at which it may still take effect.

import type { Now } from "../machine.ts";

/** How long ago a write is assumed to have begun when its client does not know this node's clock yet. */
const BEGUN_MS_MAX = 2_000;

/** How far two clocks may drift apart between two measurements. */
const AHEAD_MS_MAX = 20;

/** When a request's call began, as far as its client could tell. */
export function knownBegunAt(begunAt: number, now: Now): number {
  return begunAt > 0 ? begunAt : Math.max(1, now.monoMs - BEGUN_MS_MAX);
}

/** Whether a request's last instant (0: it has none) is past. */
export function isTooLate(notAfter: number, now: Now): boolean {
  return notAfter > 0 && now.monoMs > notAfter;
}

/**
 * Whether the call began later than now. Then this node has stood still, and its clock with it: the request
 * may have waited for any time, and its caller may have got it done elsewhere.
 */
export function isFromAhead(begunAt: number, now: Now): boolean {
  return begunAt > now.monoMs + AHEAD_MS_MAX;
}
