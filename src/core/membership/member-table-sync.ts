// Schedules full syncs, in which two nodes exchange their whole member tables to repair what gossip missed.
// They run periodically with a random member, sooner with lagging members, and at once with unknown senders.

import type { Prng } from "../../base/hashing/prng.ts";
import type { MembershipOptions } from "../options.ts";
import type { Correspondent, GossipSender, Step } from "./gossip-sender.ts";
import type { LaggingMembers } from "./lagging-members.ts";
import type { MemberTable } from "./member-table.ts";

/** The shortest time between full syncs with unknown senders. All such senders share this one limit. */
const UNKNOWN_SPACING_MS = 100;

export interface MemberTableSyncParts {
  readonly options: MembershipOptions;
  readonly table: MemberTable;
  readonly messenger: GossipSender;
  readonly laggards: LaggingMembers;
  readonly prng: Prng;
}

/** Starts the full syncs (SWIM push/pull) that are due. */
export class MemberTableSync {
  readonly #parts: MemberTableSyncParts;
  #atMs: number;
  #unknownAtMs: number;

  constructor(parts: MemberTableSyncParts, nowMs: number) {
    this.#parts = parts;
    this.#atMs = nowMs + parts.options.syncIntervalMs * parts.prng.float();
    this.#unknownAtMs = nowMs;
  }

  tick(step: Step): void {
    const { laggards, messenger, options, prng, table } = this.#parts;
    const nowMs = step.now.monoMs;
    const intervalMs = syncIntervalMs(table.clusterSize, options);
    const laggard = laggards.due(nowMs, intervalMs);
    if (laggard !== undefined) messenger.askSync(laggard, step);
    if (nowMs < this.#atMs) return;
    this.#atMs = nowMs + intervalMs;
    const peer = prng.pick(table.livePeers());
    if (peer !== undefined) messenger.askSync(peer, step);
  }

  deadlineMs(): number {
    const { laggards, table } = this.#parts;
    const usualMs = table.livePeers().length > 0 ? this.#atMs : Number.POSITIVE_INFINITY;
    return Math.min(usualMs, laggards.deadlineMs());
  }

  /** Makes the next periodic full sync due now. */
  hurry(nowMs: number): void {
    this.#atMs = nowMs;
  }

  /** Requests a full sync with an unknown sender, or with any sender while this node has no member table. */
  syncWithUnknown(sender: Correspondent, step: Step): void {
    if (step.now.monoMs < this.#unknownAtMs) return;
    this.#unknownAtMs = step.now.monoMs + UNKNOWN_SPACING_MS;
    this.#parts.messenger.sendSync(sender, true, step);
  }
}

/** Full syncs cost O(n^2) across the cluster, so the interval grows beyond 32 members. */
function syncIntervalMs(members: number, options: MembershipOptions): number {
  const scale = members <= 32 ? 1 : Math.ceil(Math.log2(members) - 5) + 1;
  return options.syncIntervalMs * scale;
}
