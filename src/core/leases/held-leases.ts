// The read leases that this node holds. They let a key's first replica answer default reads alone.
//
// Every other replica may coordinate writes of the key, so the first needs a lease from each. A lease says:
// "you have every write that I have acknowledged, and for `READ_LEASE_MS` I acknowledge none without you".
// Heartbeats carry the requests and the grants. `granted-leases.ts` keeps the promise.
//
// Invariants:
// 1. A lease counts from when its request was sent, so a delay or a pause never extends it.
// 2. A member whose process has ended need not grant one. A firewall can refuse connections too, so another
//    member must confirm the refusal. Unless the lease lasted until the end, the shared slots are compared.
// 3. The grantors and this node overlap every write quorum. The last survivor does not answer alone,
//    even when the others have restarted: they have lost what they owed it.
// 4. A restarted member's lease counts once this node knows of the restart, which flags the shared slots.
// 5. A member that a ring change removes from this node's slots still owes it their writes. Its lease is
//    needed until it grants one under the new ring, or else the slots are compared.
//
// Source: Chandra, Griesemer and Redstone, "Paxos Made Live" (2007), 5.2; Moraru, Andersen and Kaminsky,
// "Paxos Quorum Leases" (2014).

import type { MemberId, Slot } from "../../base/ids.ts";
import { type ClusterView, majorityOf, sourcesNeeded } from "../cluster/cluster-view.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { LeasePong } from "../messages/read-leases.ts";
import type { Ring } from "../ring/ring.ts";
import { READ_LEASE_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";

/** The holder's lease is this much shorter, for clocks that run at different rates and rounded times. */
const MARGIN_MS = 5;
/** For this long after a read, every heartbeat renews all leases, also in a large cluster. */
const RENEWED_MS = 5_000;
/** How long a refusal may await its confirmation, or a former replica its grant, before anti-entropy runs. */
const AWAITED_MS_MAX = 2_000;

interface Grantor {
  /** When the latest granted request was sent. */
  askedMs: number;
  /** When its port began to refuse connections. */
  refusedMs: number;
  /** Whether another member has confirmed that refusal. */
  hasEnded: boolean;
}

export interface HeldLeasesParts {
  readonly view: ClusterView;
  readonly slots: SlotStates;
  isRefusing(member: MemberId): boolean;
  generationOf(member: MemberId): number | undefined;
}

export class HeldLeases {
  readonly #parts: HeldLeasesParts;
  readonly #grantors = new Map<MemberId, Grantor>();
  /** Invariant 5: the former replicas, each with the slots that it has left. */
  readonly #formers = new Map<MemberId, Slot[]>();
  #neededMs = Number.NEGATIVE_INFINITY;

  constructor(parts: HeldLeasesParts) {
    this.#parts = parts;
  }

  /** Whether this node, as the slot's first replica, has every acknowledged write. */
  isHeld(slot: Slot, { monoMs }: Now): boolean {
    const { view, isRefusing } = this.#parts;
    const replicas = view.ring?.preferenceList(slot) ?? [];
    // Every quorum includes this node, unless a planned ring has taken effect without its knowledge.
    if (replicas.length === majorityOf(replicas.length) && view.plannedRing === undefined) return true;
    if (view.mayBeClearedElsewhere(slot)) return false;
    this.#neededMs = monoMs;
    let granted = 0;
    let ended = 0;
    for (const member of replicas) {
      if (member === view.self || this.#isGranted(member, monoMs)) granted++;
      else if (this.#grantorOf(member).hasEnded && isRefusing(member)) ended++;
    }
    if (granted + ended < replicas.length || granted < sourcesNeeded(replicas.length)) return false;
    return this.#formers.size === 0 || [...this.#formers.keys()].every((id) => this.#isGranted(id, monoMs));
  }

  #isGranted(member: MemberId, nowMs: number): boolean {
    return lastsUntil(this.#grantorOf(member), nowMs);
  }

  /** Whether a read has recently needed a lease. */
  areNeeded(nowMs: number): boolean {
    return nowMs - this.#neededMs < RENEWED_MS;
  }

  /** The age of the oldest lease from any member: this node has all writes that were acknowledged earlier. */
  ageMs({ monoMs }: Now): number {
    const { view } = this.#parts;
    let oldestMs = monoMs;
    for (const { id } of view.ring?.members ?? [])
      if (id !== view.self) oldestMs = Math.min(oldestMs, this.#grantorOf(id).askedMs);
    return monoMs - oldestMs;
  }

  granted(from: MemberId, { sentMs, generation, isSameRing, refusing }: LeasePong, { monoMs }: Now): void {
    const { slots, generationOf } = this.#parts;
    if (generation !== generationOf(from)) return;
    const grantor = this.#grantorOf(from);
    grantor.askedMs = Math.max(grantor.askedMs, Math.min(sentMs, monoMs));
    if (isSameRing && sentMs + MARGIN_MS >= slots.adoptedMs) this.#formers.delete(from);
    for (const member of refusing) this.#confirmEnd(member, monoMs);
  }

  /** Notes that the member's port has begun to refuse connections. */
  refused(member: MemberId, { monoMs }: Now): void {
    const grantor = this.#grantorOf(member);
    grantor.refusedMs = monoMs;
    grantor.hasEnded = false;
  }

  #confirmEnd(member: MemberId, nowMs: number): void {
    const { view, slots, isRefusing } = this.#parts;
    const grantor = this.#grantors.get(member);
    if (grantor === undefined || grantor.hasEnded || !isRefusing(member)) return;
    grantor.hasEnded = true;
    if (lastsUntil(grantor, grantor.refusedMs) && nowMs - grantor.refusedMs < AWAITED_MS_MAX)
      this.#formers.delete(member);
    else if (view.ring?.has(member) === true) slots.flagShared(view.ring, member);
  }

  ringChanged(ring: Ring, previous: Ring | undefined): void {
    const { self } = this.#parts.view;
    for (const slot of previous?.ownedSlots(self) ?? []) {
      if (ring.ownerOf(slot) !== self) continue;
      for (const member of previous!.preferenceList(slot)) {
        if (ring.isReplica(slot, member) || this.#grantors.get(member)?.hasEnded === true) continue;
        const left = this.#formers.get(member) ?? [];
        left.push(slot);
        this.#formers.set(member, left);
      }
    }
    for (const id of this.#grantors.keys())
      if (!ring.has(id) && !previous?.has(id)) this.#grantors.delete(id);
  }

  /** Stops waiting for former replicas that do not grant a lease. */
  review({ monoMs }: Now): void {
    const { view, slots } = this.#parts;
    for (const [member, left] of this.#formers) {
      if (view.isUsable(member) && monoMs - slots.adoptedMs < AWAITED_MS_MAX) continue;
      for (const slot of left) slots.flagForRepair(slot);
      this.#formers.delete(member);
    }
  }

  /** Gives up all leases, because this machine may have been suspended. */
  end(): void {
    for (const grantor of this.#grantors.values()) grantor.askedMs = Number.NEGATIVE_INFINITY;
  }

  #grantorOf(member: MemberId): Grantor {
    let grantor = this.#grantors.get(member);
    if (grantor === undefined) {
      const never = Number.NEGATIVE_INFINITY;
      grantor = { askedMs: never, refusedMs: never, hasEnded: false };
      this.#grantors.set(member, grantor);
    }
    return grantor;
  }
}

function lastsUntil({ askedMs }: Grantor, atMs: number): boolean {
  return atMs < askedMs + READ_LEASE_MS - MARGIN_MS;
}
