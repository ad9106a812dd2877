// A request's start time and deadline, in the receiving node's monotonic clock. After the deadline the
// request must not take effect.

import { BEGUN_BEFORE_START, BEGUN_UNKNOWN, NO_DEADLINE } from "../messages/special-values.ts";
import type { Now } from "../state-machine.ts";

/** The age assumed for a write with no start time. Clients send none until they know this node's clock. */
const BEGUN_MS_MAX = 2_000;

/** How far in the future a request's start time may lie because of ordinary clock drift. */
const AHEAD_MS_MAX = 20;

/** When the client's call began, by this node's clock. Assumes 2 s ago if the request does not say. */
export function knownBegunAt(begunAt: number, now: Now): number {
  return begunAt !== BEGUN_UNKNOWN ? begunAt : Math.max(BEGUN_BEFORE_START, now.monoMs - BEGUN_MS_MAX);
}

/** Whether a request's deadline, if it has one, has passed. */
export function isTooLate(notAfter: number, now: Now): boolean {
  return notAfter !== NO_DEADLINE && now.monoMs > notAfter;
}

/**
 * Whether a request's start time lies in the future. That happens when this node's machine was suspended and
 * its clock stopped. The request may then be very old, and already completed on another node.
 */
export function isFromAhead(begunAt: number, now: Now): boolean {
  return begunAt > now.monoMs + AHEAD_MS_MAX;
}
