// The queue of membership updates to gossip (SWIM's infection-style dissemination). In a cluster of n
// members, each update is piggybacked on `retransmitMult` x ceil(log10(n + 1)) messages and then dropped. By
// then almost every member has it. Periodic exchanges of the whole member table reach the rest.
//
// Invariants:
// 1. At most one update per member, the newest: receivers would replace an older one anyway.
// 2. The least-sent update goes first, so fresh updates never starve; among equals the newest goes first.
// Source: SWIM section 4.1; memberlist queue.go.

import type { MemberId } from "../../base/ids.ts";
import type { Update } from "../messages/members.ts";

/** The most updates piggybacked on one message. The rest wait for the next message. */
export const UPDATES_PER_MESSAGE_MAX = 32;

/** How many times each update is gossiped in a cluster of this many members. */
export function transmitsMax(members: number, retransmitMult: number): number {
  return retransmitMult * Math.ceil(Math.log10(members + 1));
}

interface Item {
  readonly update: Update;
  transmits: number;
}

/** SWIM's queue of updates to gossip. Holds at most one update per member. */
export class BroadcastQueue {
  /** The queued updates in insertion order, newest last. */
  readonly #items = new Map<MemberId, Item>();

  get size(): number {
    return this.#items.size;
  }

  has(member: MemberId): boolean {
    return this.#items.has(member);
  }

  /** Queues an update, replacing any older update about the same member. */
  put(update: Update): void {
    this.#items.delete(update.record.id);
    this.#items.set(update.record.id, { update, transmits: 0 });
  }

  drop(member: MemberId): void {
    this.#items.delete(member);
  }

  /** Returns up to `count` updates, none about the member `except`. Each is sent `limit` times at most. */
  take(count: number, limit: number, except: MemberId | "" = ""): Update[] {
    if (this.#items.size === 0) return [];
    const taken: Update[] = [];
    for (const item of this.#inOrder()) {
      if (taken.length >= count) break;
      if (item.update.record.id === except) continue;
      taken.push(item.update);
      item.transmits++;
      if (item.transmits >= limit) this.#items.delete(item.update.record.id);
    }
    return taken;
  }

  /**
   * Orders the updates least-sent first, so that fresh ones never starve. Uses a bucket sort, because a
   * comparison sort would dominate the cost of a message when a large cluster starts.
   */
  #inOrder(): readonly Item[] {
    const bySent: Item[][] = [];
    for (const item of this.#items.values()) {
      while (bySent.length <= item.transmits) bySent.push([]);
      bySent[item.transmits]!.push(item);
    }
    return bySent.flatMap((items) => items.reverse());
  }
}
