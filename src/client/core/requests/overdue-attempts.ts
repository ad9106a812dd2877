// The failover table: whether a call whose attempt is overdue goes to another node. Slow is not dead: a retry
// costs the cluster several times as much as a first attempt, so it must have a better chance than waiting.

import { HEARTBEAT_MS, PATIENCE_MS, SILENCE_MS } from "../../../core/shared/failover-timing.ts";
import type { NodeLink } from "../links/node-link.ts";

/** How often an overdue attempt is judged again. */
export const RECHECK_MS = 20;
/** A node is much slower than another if it takes this many times as long. So does a retried write. */
const SLOWER_FACTOR = 4;
/** Fewer calls are no backlog. One of them may be stuck, and retrying them adds little load. */
const BACKLOG_CALLS_MIN = 16;
/** The round trips that a write may take after a conflict, with those of its key's earlier batches. */
export const CONTENDED_ROUNDS = 8;

export interface OverdueAttempt {
  readonly link: NodeLink;
  readonly sentMs: number;
  readonly deadlineMs: number;
  /** False if the request may be waiting for something other than this node. */
  readonly isNodeAtFault: boolean;
  /** A write that the node coordinates, a commit that may still be running, or any other request. */
  readonly kind: "write" | "commit" | "other";
}

export interface Verdict {
  readonly action: "wait" | "failOver";
  /** The nodes to avoid until they are heard from. */
  readonly silent?: readonly NodeLink[];
  /** Whether the delay counts towards the node's circuit breaker. */
  readonly isBlamed?: boolean;
}

/** Returns the verdict of the first row that matches, and changes nothing. `links` are all that are up. */
export function judgeOverdue(
  attempt: OverdueAttempt,
  { links, areTwoLeft }: { readonly links: readonly NodeLink[]; readonly areTwoLeft: boolean },
  nowMs: number,
): Verdict {
  const { link, sentMs, deadlineMs, kind } = attempt;
  const waitedMs = nowMs - sentMs;
  const silentMs = nowMs - link.health.lastHeardMs;
  const patienceMs = Math.min(PATIENCE_MS, (deadlineMs - sentMs) / 2);
  const others = links.filter((other) => other !== link);
  const running = others.filter((other) => other.health.isRunning(nowMs));
  const isFaster = ({ health }: NodeLink): boolean => SLOWER_FACTOR * health.meanLatency.ms < waitedMs;
  const isBusy = ({ health }: NodeLink): boolean =>
    SLOWER_FACTOR * health.peakLatency.ms > link.health.peakLatency.ms;
  const isSilentAlone = silentMs >= SILENCE_MS && running.length > 0;
  const silenceMs = areTwoLeft ? PATIENCE_MS : turnMsOf(links);
  const isWriting = kind === "write" && nowMs - link.health.writtenMs < PATIENCE_MS;
  // An avoided node does not count as running, so at most a third of the breakers are open.
  const isBlamed = attempt.isNodeAtFault && 3 * running.filter(isFaster).length >= 2 * links.length;
  const isLateAgain = isBlamed && link.health.circuitBreaker.wouldOpen(sentMs, nowMs);

  // 1. A retry aborts a running commit, so only silence justifies one. A commit may wait for any node.
  if (kind === "commit") return judgeCommit(links, nowMs);
  // 2. The node is silent, while another is not.
  if (isSilentAlone && silentMs >= silenceMs) return { action: "failOver", isBlamed, silent: [link] };
  // 3. It may only be slow, but its silence has used up half of the call's time.
  if (isSilentAlone && Math.min(silentMs, waitedMs) >= patienceMs) return { action: "failOver", isBlamed };
  // 4. A large frame is moving that may hold the request or its reply.
  if (link.health.mayBeTransferring(sentMs, nowMs)) return { action: "wait" };
  // 5. The node is working off a backlog, and another is busy too.
  if (hasBacklog(link, nowMs) && others.some(isBusy)) return { action: "wait" };
  // 6. It keeps finishing writes. Another node would compete with it for this write's key.
  if (isWriting && waitedMs < CONTENDED_ROUNDS * link.health.peakLatency.ms) return { action: "wait" };
  // 7. It is late again while most nodes are much faster, or new calls avoid it already.
  if (isLateAgain || link.health.isAvoided(nowMs)) return { action: "failOver", isBlamed };
  // 8. All nodes have stalled.
  if (silentMs >= SILENCE_MS && running.length === 0) return { action: "wait" };
  // 9. No other node would finish the write sooner.
  if (kind === "write" && others.length > 0 && !others.some(isFaster)) return { action: "wait" };
  // 10. The node is heard from, but does not answer.
  return { action: waitedMs < patienceMs ? "wait" : "failOver", isBlamed };
}

/** Fails over if a node has missed a heartbeat, unless all have stalled. */
function judgeCommit(links: readonly NodeLink[], nowMs: number): Verdict {
  const stalled = links.filter((link) => !link.health.isRunning(nowMs));
  const silent = stalled.filter(({ health }) => nowMs - health.lastHeardMs >= HEARTBEAT_MS + SILENCE_MS);
  return silent.length > 0 && stalled.length < links.length
    ? { action: "failOver", silent }
    : { action: "wait" };
}

/** While all nodes are slow, a silence this long may be just one turn of a node's event loop. */
function turnMsOf(links: readonly NodeLink[]): number {
  return links.reduce((ms, { health }) => Math.min(ms, 2 * health.peakLatency.ms), PATIENCE_MS);
}

/** When to judge an attempt again. A busy node has thousands, which would keep the client busy too. */
export function recheckMs(link: NodeLink, nowMs: number): number {
  const silentAtMs = link.health.lastHeardMs + SILENCE_MS;
  return Math.max(nowMs + RECHECK_MS, hasBacklog(link, silentAtMs) ? silentAtMs : 0);
}

function hasBacklog(link: NodeLink, atMs: number): boolean {
  return link.load.inFlight >= BACKLOG_CALLS_MIN && link.health.isWorkingOffBacklog(atMs);
}
