// The last step of a clear or an invalidation that a first replica has not confirmed.
//
// Any node may coordinate a removal, but a first replica needs leases only from the other replicas of a slot.
// So the coordinator asks those that hold the removal to revoke theirs (`leases/granted-leases.ts`), and they
// pass the removal on. One revoked lease for each slot is enough.

import { allSlots, type MemberId, type Slot } from "../../base/ids.ts";
import type { LeasesRevoked } from "../messages/read-leases.ts";
import type { Registration, Task, TaskContext } from "../quorum/in-flight-tasks.ts";
import type { Ring } from "../ring/ring.ts";
import { ASK_AGAIN_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";

/** A clear or an invalidation that a quorum of each slot has stored. */
export interface Removal {
  /** The cleared slots; none for an invalidation, which concerns all. */
  readonly slots: readonly Slot[];
  hasStored(member: MemberId): boolean;
}

/** Calls `done` exactly once, with true when no node can answer a default read without the removal. */
export class LeaseRevocation implements Task {
  registration: Registration | undefined;
  readonly #context: TaskContext;
  readonly #removal: Removal;
  readonly #deadlineMs: number;
  readonly #done: (isRevoked: boolean, now: Now) => void;
  /** The ring of the quorums. An invalidation names no ring, so others may have stored it under the next. */
  readonly #rings: readonly Ring[];
  readonly #members: readonly MemberId[];
  /** The first replicas that lack the removal. */
  readonly #lagging: readonly MemberId[];
  /** When each member's leases to them run out. */
  readonly #endsMs = new Map<MemberId, number>();
  #id = 0;

  constructor(
    context: TaskContext,
    removal: Removal,
    deadlineMs: number,
    done: (isRevoked: boolean, now: Now) => void,
  ) {
    const { view } = context;
    this.#context = context;
    this.#removal = removal;
    this.#deadlineMs = deadlineMs;
    this.#done = done;
    const ring = view.ring!; // there was a quorum
    const { slots } = removal;
    this.#rings = slots.length > 0 || view.plannedRing === undefined ? [ring] : [ring, view.plannedRing];
    this.#members = [...new Set(this.#rings.flatMap(({ members }) => members.map(({ id }) => id)))];
    const isConcerned = (id: MemberId): boolean =>
      slots.length === 0 || slots.some((slot) => ring.ownerOf(slot) === id);
    this.#lagging = this.#members.filter(
      (id) => !removal.hasStored(id) && !view.hasEnded(id) && isConcerned(id),
    );
  }

  start(now: Now): void {
    if (this.#lagging.length === 0 && !this.#context.grants.hasFormers) {
      this.#done(true, now);
      return;
    }
    this.#id = this.#context.register(this);
    this.timer(now);
  }

  /** Asks again each time, because a lagging member may get the removal long before its lease runs out. */
  timer(now: Now): void {
    const { view, outbox, grants } = this.#context;
    const request = {
      kind: "revokeLeases",
      id: this.#id,
      members: this.#lagging,
      slots: this.#removal.slots,
    } as const;
    if (this.#removal.hasStored(view.self)) this.#note(view.self, grants.revokeForRemoval(request, now), now);
    if (this.#maybeFinish(now)) return;
    for (const id of this.#lagging.length === 0 ? [] : this.#members) {
      if (id === view.self || !this.#removal.hasStored(id) || this.#hasRunOut(id, now)) continue;
      if (view.isUsable(id)) outbox.peer(id, request);
    }
    this.#context.wake(this, Math.min(now.monoMs + ASK_AGAIN_MS, this.#deadlineMs));
  }

  leasesRevoked(from: MemberId, { leftMs }: LeasesRevoked, now: Now): void {
    this.#note(from, leftMs, now);
    if (leftMs === 0) this.#maybeFinish(now);
  }

  #note(member: MemberId, leftMs: number, { monoMs }: Now): void {
    this.#endsMs.set(member, Math.min(monoMs + leftMs, this.#endsMs.get(member) ?? Number.POSITIVE_INFINITY));
  }

  #hasRunOut(member: MemberId, { monoMs }: Now): boolean {
    return monoMs >= (this.#endsMs.get(member) ?? Number.POSITIVE_INFINITY);
  }

  #maybeFinish(now: Now): boolean {
    const { slots } = this.#removal;
    const isRevoked = (slots.length > 0 ? slots : allSlots()).every((slot) => this.#isSafe(slot, now));
    if (!isRevoked && now.monoMs < this.#deadlineMs) return false;
    this.#context.forget(this);
    this.#done(isRevoked, now);
    return true;
  }

  #isSafe(slot: Slot, now: Now): boolean {
    if (this.#context.grants.isHeldByFormer(slot, now)) return false;
    return this.#rings.every((ring) => {
      const first = ring.ownerOf(slot);
      if (!this.#lagging.includes(first) || this.#removal.hasStored(first)) return true;
      return ring.preferenceList(slot).some((member) => this.#hasRunOut(member, now));
    });
  }

  // The timer asks again, and a new replica copies the removal with its slots.
  memberLost(): void {}
  ringChanged(): void {}
}
