// Answers whether this node may use its own copy of a slot without asking other replicas.
//
//   question          used for                           what it requires
//   isCaughtUp        reads from any replica             in sync, and no missed write is known
//   isActingPrimary   skipping Paxos's prepare phase     caught up, and the first reachable replica
//   isCurrent         default reads                      caught up, the first replica, no repair is due, and
//                                                        no quorum can form out of this node's reach
//   mayDecide         conditional writes without Paxos   current, and no ring change is under way
//   listableSlots     key scans                          current, and all replicas have just answered
//   ageMs             near caches                        a bound on staleness instead of a yes or no

import type { Slot } from "../../base/ids.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { Now } from "../state-machine.ts";

/** What this node has heard from the other members. */
export interface Contact {
  /** Whether this node may have missed writes. */
  isBehind(): boolean;
  /**
   * Whether this node holds its membership lease: it is in contact with enough of the ring to start and
   * acknowledge quorum operations (`liveness/membership-lease.ts`).
   */
  hasLease(now: Now): boolean;
  /** Milliseconds since the last heartbeat reply of the member that has been silent longest. */
  silenceMs(now: Now): number;
}

export class LocalCopy {
  readonly #view: ClusterView;
  readonly #slots: SlotStates;
  readonly #contact: Contact;

  constructor(view: ClusterView, slots: SlotStates, contact: Contact) {
    this.#view = view;
    this.#slots = slots;
    this.#contact = contact;
  }

  isCaughtUp(slot: Slot): boolean {
    return this.#slots.isInSync(slot) && !this.#contact.isBehind();
  }

  /** The copy need not be current: replicas refuse a proposal that builds on an older version than theirs. */
  isActingPrimary(slot: Slot): boolean {
    const view = this.#view;
    const list = view.ring?.preferenceList(slot) ?? [];
    return (
      this.isCaughtUp(slot) &&
      list.find((member) => member === view.self || view.isUsable(member)) === view.self
    );
  }

  isCurrent(slot: Slot): boolean {
    const view = this.#view;
    return view.ring?.ownerOf(slot) === view.self && this.#isRepaired(slot) && !view.mayBeBypassed(slot);
  }

  /**
   * During a ring change, replicas on the previous ring may acknowledge writes that the local copy lacks. A
   * write that is based on that copy would overwrite them.
   */
  mayDecide(slot: Slot): boolean {
    return this.#view.isSettled && this.isCurrent(slot);
  }

  /**
   * Returns a test that is cheap for thousands of slots. It is stricter than {@link isCurrent}, because a
   * replica that has just answered is also reachable.
   */
  listableSlots(): (slot: Slot) => boolean {
    const { ring, self } = this.#view;
    if (ring === undefined) return () => false;
    const silent = ring.members.filter(({ id }) => !this.#view.isResponsive(id));
    const isOwned = ring.ownership(self);
    return (slot) =>
      isOwned(slot) &&
      this.#isRepaired(slot) &&
      (silent.length === 0 || !silent.some(({ id }) => ring.isReplica(slot, id)));
  }

  /**
   * How stale any slot may be. If this node misses a write, another replica says so in its next heartbeat
   * reply. So the age is at most the longest time that a member has gone without sending one. A node without
   * a lease may have missed any write.
   */
  ageMs(now: Now): number {
    const contact = this.#contact;
    const isWhole = this.#slots.repairCount === 0 && this.#slots.warmingCount === 0 && !contact.isBehind();
    return isWhole && contact.hasLease(now) ? contact.silenceMs(now) : Number.POSITIVE_INFINITY;
  }

  #isRepaired(slot: Slot): boolean {
    return this.#slots.canServeAlone(slot) && !this.#contact.isBehind();
  }
}
