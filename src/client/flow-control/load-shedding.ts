// Which calls are refused as they are made. When the queue for a node stands, a further call would be
// answered too late, and is better off knowing.

import { type CacheError, cacheErrorWithoutStack } from "../../base/errors.ts";
import type { CallRequest } from "../client-machine.ts";
import type { LinkTable } from "../connections/link-table.ts";
import type { NodeLink } from "../connections/node-link.ts";

/**
 * Calls that may wait here for room. A further one is refused when the first of its link's queue has waited
 * for {@link QUEUE_MS_MAX}, and the link shows signs of too much or its queue will take a quarter of the
 * call's time: then the queue stands. A closed loop of as many callers is never refused, nor is a burst that
 * is made at once.
 */
const QUEUED_MAX = 512;
const QUEUE_MS_MAX = 25;
/** When whoever is refused may try again, where no node said when. */
export const RETRY_AFTER_MS = 100;

/** See the top of the file. */
export class LoadShedding {
  readonly #links: LinkTable;
  readonly #calls: { readonly pending: number };
  /** Frames received so far. */
  frames = 0;

  constructor(links: LinkTable, calls: { readonly pending: number }) {
    this.#links = links;
    this.#calls = calls;
  }

  /** Whether so many calls wait that one more may be refused. */
  get areLong(): boolean {
    if (this.#calls.pending < QUEUED_MAX) return false;
    let queued = 0;
    for (const { queue } of this.#links.up) queued += queue.size;
    return queued >= QUEUED_MAX;
  }

  /** Whether the calls that wait for room on the link leave this one no good prospect. */
  isStanding(link: NodeLink, deadlineMs: number, nowMs: number): boolean {
    const { queue, window } = link;
    if (queue.size === 0 || !this.areLong) return false;
    const { oldest } = queue;
    // A burst is no standing queue, however long it is and takes to be made: no answer could come while it
    // was.
    if (oldest === undefined || oldest.queuedAfter === this.frames) return false;
    if (nowMs - oldest.queuedSinceMs < QUEUE_MS_MAX) return false;
    return window.isOverloaded(nowMs) || window.drainMs(queue.size, nowMs) > (deadlineMs - nowMs) / 4;
  }

  /** The error of a call that its first replica has no room for; `undefined` when it has. */
  refusalOf(
    request: CallRequest,
    link: NodeLink,
    { deadlineMs, nowMs }: { readonly deadlineMs: number; readonly nowMs: number },
  ): CacheError | undefined {
    if (link.phase !== "up" || !link.isResponsive || !this.isStanding(link, deadlineMs, nowMs))
      return undefined;
    const details = { retryAfterMs: RETRY_AFTER_MS, attempts: 0, addresses: [link.address] };
    const message = `More calls wait for ${link.address} than it can answer in time; try again after ${RETRY_AFTER_MS} ms`;
    return cacheErrorWithoutStack(
      "ERR_OVERLOADED",
      message,
      request.kind === "write" ? { details, applied: "no" } : { details },
    );
  }
}
