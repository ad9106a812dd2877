// Load shedding: the client fails calls that would be answered too late, so that the others are in time. It
// decides twice: when a call would join a node's send queue, and when the call leaves that queue.

import { type CacheError, cacheErrorWithoutStack } from "../../../base/errors.ts";
import type { CallRequest } from "../contract/state-machine-types.ts";
import type { ConnectionPool } from "../links/connection-pool.ts";
import type { NodeLink } from "../links/node-link.ts";
import type { Call } from "./call.ts";

/**
 * Once this many calls are queued in the client, a new call is rejected if the queue of its node is slow. A
 * queue is slow if its oldest call has waited {@link QUEUE_MS_MAX}, and the new call would leave it too late
 * for a reply and one failover.
 */
const QUEUED_MAX = 512;
const QUEUE_MS_MAX = 25;
/** A reply and one failover get half of a call's time, but no more than this. */
const RESERVE_MS_MAX = 500;
/** With fewer calls at a node and in its queue, a late call holds up no other. */
const COMPETING_CALLS_MIN = 16;
/** The retry delay that is suggested to callers when no node gave one. */
export const RETRY_AFTER_MS = 100;

export class LoadShedding {
  readonly #links: ConnectionPool;
  readonly #calls: { readonly pending: number };
  /** Counts the frames received from all nodes, to tell whether any reply arrived since a call was queued. */
  frames = 0;

  constructor(links: ConnectionPool, calls: { readonly pending: number }) {
    this.#links = links;
    this.#calls = calls;
  }

  /** Whether the links' queues together are long enough for new calls to be rejected. */
  get areLong(): boolean {
    if (this.#calls.pending < QUEUED_MAX) return false;
    let queued = 0;
    for (const { load } of this.#links.up) queued += load.queue.size;
    return queued >= QUEUED_MAX;
  }

  /** Whether the link's queue drains too slowly for a call with this deadline. */
  isBacklogged(link: NodeLink, deadlineMs: number, nowMs: number): boolean {
    const { queue, window } = link.load;
    if (queue.size === 0 || !this.areLong) return false;
    const { oldest } = queue;
    // Reject nothing if no reply has arrived since the oldest call was queued. The queue may only be long
    // because the application has just started many calls at once.
    if (oldest === undefined || oldest.queuedAfter === this.frames) return false;
    const waitedMs = nowMs - oldest.queuedSinceMs;
    if (waitedMs < QUEUE_MS_MAX) return false;
    const leftMs = deadlineMs - nowMs;
    const allowedMs = leftMs - Math.min(RESERVE_MS_MAX, leftMs / 2);
    return Math.max(waitedMs, window.drainMs(queue.size, nowMs)) > allowedMs;
  }

  /** Returns ERR_OVERLOADED if the link's queue is too slow for the call's deadline, else `undefined`. */
  refusalOf(
    request: CallRequest,
    link: NodeLink,
    { deadlineMs, nowMs }: { readonly deadlineMs: number; readonly nowMs: number },
  ): CacheError | undefined {
    if (link.phase !== "up" || !link.health.isResponsive || !this.isBacklogged(link, deadlineMs, nowMs))
      return undefined;
    const details = { retryAfterMs: RETRY_AFTER_MS, attempts: 0, addresses: [link.address] };
    const message = `Too many calls are queued for ${link.address}; try again after ${RETRY_AFTER_MS} ms`;
    const options = request.kind === "write" ? ({ details, applied: "no" } as const) : { details };
    return cacheErrorWithoutStack("ERR_OVERLOADED", message, options);
  }
}

/**
 * Whether a call leaves its queue too late for a likely answer, while a later call can use its place. The
 * calls of one burst are equally late, so all are sent. Without this rule, 10 to 32 % fewer calls succeeded
 * in a simulated overload.
 */
export function leavesQueueTooLate(call: Call, link: NodeLink, nowMs: number): boolean {
  if (call.neverShed || call.isUnanswered) return false;
  if (link.load.inFlight + link.load.queue.size < COMPETING_CALLS_MIN) return false;
  const neededMs = Math.min(2 * link.health.meanLatency.ms, call.allowedMs / 2);
  return (
    nowMs + neededMs >= call.deadlineMs && (link.load.queue.newest ?? call).queuedAfter !== call.queuedAfter
  );
}
