// The read leases that this node grants (`held-leases.ts` says what they promise).
//
// A write that a key's first replica does not confirm *revokes* that member's lease: this node stops renewing
// it, and acknowledges the write once it has run out. Later writes find no lease, and do not wait.
//
// Invariants:
// 1. A revoked lease is granted again only when the member has confirmed all that it missed. No rule relies
//    on the order of messages.
// 2. A member that stays slow gets no lease, so it delays the writes of its keys only once.
// 3. A new process assumes that its predecessor has just granted a lease to every member.
// 4. A member whose ring is outdated gets no lease. Under a new ring, writes also wait for a slot's former
//    first replica, until it has reported that ring or its lease has run out.

import type { MemberId, RingId, Slot } from "../../base/ids.ts";
import type { ClusterView } from "../cluster/cluster-view.ts";
import type { SlotStates } from "../cluster/slot-states.ts";
import type { LeasePing, LeasePong, RevokeLeases } from "../messages/read-leases.ts";
import type { HintedHandoff } from "../repair/hinted-handoff.ts";
import { NO_OPERATION } from "../replica/deduplication-table.ts";
import type { Ring } from "../ring/ring.ts";
import { READ_LEASE_MS } from "../shared/failover-timing.ts";
import type { Now } from "../state-machine.ts";
import type { Store } from "../store/store.ts";

/** How long a lease stays revoked after the last late write. Short, so that one stall costs little. */
const REVOKED_MS_MIN = 125;
/** Each relapse multiplies that time, up to the maximum. Else each lost packet would delay writes. */
const RELAPSE_FACTOR = 4;
const REVOKED_MS_MAX = 2_000;
/** A revocation is a relapse if the previous one ended less than this long ago. */
const RELAPSE_MS = 5_000;
/** How many unsettled rings are remembered. More changes than this outlast any lease. */
const FORMER_RINGS_MAX = 4;
const NEVER = Number.NEGATIVE_INFINITY;

interface Holder {
  endsMs: number;
  /** The ring of its latest request, and when this node first saw it there. */
  ringId: RingId | undefined;
  ringSinceMs: number;
  /** Acknowledged writes that it has not confirmed, and that have no hint yet. */
  bypassCount: number;
  revocation: Revocation | undefined;
  /** The least duration of its latest revocation, and when that ended. */
  revokedMs: number;
  restoredMs: number;
}

interface Revocation {
  /** When a write last found the member late. */
  lateMs: number;
  /** The member is slow while its round trips take longer than that write waited. */
  tripMsMax: number;
  /** The newest invalidation that the member must confirm; 0 for none. */
  rulesSeq: number;
}

export interface GrantedLeasesParts {
  readonly view: ClusterView;
  readonly slots: SlotStates;
  readonly store: Store;
  readonly hints: HintedHandoff;
  readonly invalidationSync: {
    hasConfirmed(member: MemberId, seq: number): boolean;
    sendUnconfirmed(member: MemberId): void;
  };
  readonly startedMs: number;
  generation(): number;
  isRefusing(member: MemberId): boolean;
  /** The round trip of the latest heartbeat that the member answered. */
  tripMs(member: MemberId): number;
}

export class GrantedLeases {
  readonly #parts: GrantedLeasesParts;
  readonly #holders = new Map<MemberId, Holder>();
  /** The members whose ports have refused a connection, and may still do so. */
  readonly #refusing = new Set<MemberId>();
  /** The earlier rings under which a lease may still run. */
  #formerRings: readonly Ring[] = [];

  constructor(parts: GrantedLeasesParts) {
    this.#parts = parts;
  }

  /** Notes the ring that the member has adopted. Returns whether it has just caught up with this node's. */
  noteRing(member: MemberId, ringId: RingId, { monoMs }: Now): boolean {
    const holder = this.#holderOf(member);
    if (holder.ringId === ringId) return false;
    holder.ringId = ringId;
    holder.ringSinceMs = monoMs;
    return ringId === this.#parts.view.ring?.id;
  }

  /** Returns the grant for a request, or `undefined` to withhold it. */
  maybeGrant(
    member: MemberId,
    { sentMs, ringId }: LeasePing,
    { monoMs, wallMs }: Now,
  ): LeasePong | undefined {
    const { view, generation, isRefusing } = this.#parts;
    const holder = this.#holderOf(member);
    const isSameRing = ringId === view.ring?.id;
    // A member that is still copying is slow, and clients do not read there.
    if (!(isSameRing || ringId === view.plannedRingId) || !view.mayBeInSync(member)) return undefined;
    if (!this.#maybeRestore(member, holder, monoMs)) return undefined;
    holder.endsMs = monoMs + READ_LEASE_MS;
    for (const id of this.#refusing) if (!isRefusing(id)) this.#refusing.delete(id);
    const refusing = [...this.#refusing];
    return { kind: "leasePong", sentMs, monoMs, wallMs, generation: generation(), isSameRing, refusing };
  }

  /** Ends the member's revocation if invariants 1 and 2 allow it. Returns whether none is left. */
  #maybeRestore(member: MemberId, holder: Holder, nowMs: number): boolean {
    const { revocation } = holder;
    if (revocation === undefined) return true;
    if (this.#isOwed(member, revocation) || holder.bypassCount > 0) return false;
    if (nowMs - revocation.lateMs < holder.revokedMs || this.#parts.tripMs(member) > revocation.tripMsMax)
      return false;
    holder.revocation = undefined;
    holder.restoredMs = nowMs;
    return true;
  }

  /** Whether the member lacks a hinted write, a clear or an invalidation. Sends it the invalidations. */
  #isOwed(member: MemberId, revocation: Revocation): boolean {
    return this.#lacksRules(member, revocation) || this.#parts.hints.isOwedToOwner(member);
  }

  #lacksRules(member: MemberId, { rulesSeq }: Revocation): boolean {
    const { view, invalidationSync } = this.#parts;
    if (invalidationSync.hasConfirmed(member, rulesSeq)) return false;
    if (view.isUsable(member)) invalidationSync.sendUnconfirmed(member);
    return true;
  }

  isHeldBy(member: MemberId, { monoMs }: Now): boolean {
    return monoMs < this.#holderOf(member).endsMs;
  }

  /**
   * Stops renewing the lease of a member that a write has awaited for `waitedMs`. Returns when it runs out.
   * To acknowledge the write, store its hint or call {@link bypass} in the same step.
   */
  revoke(member: MemberId, waitedMs: number, { monoMs }: Now): number {
    const holder = this.#holderOf(member);
    if (holder.revocation === undefined) {
      const isRelapse = monoMs - holder.restoredMs < RELAPSE_MS;
      holder.revokedMs = isRelapse
        ? Math.min(REVOKED_MS_MAX, RELAPSE_FACTOR * holder.revokedMs)
        : REVOKED_MS_MIN;
      holder.revocation = { lateMs: monoMs, tripMsMax: waitedMs, rulesSeq: 0 };
    }
    holder.revocation.lateMs = monoMs;
    return holder.endsMs;
  }

  /** Keeps the member's lease revoked until the returned function is called. */
  bypass(member: MemberId): () => void {
    const holder = this.#holderOf(member);
    holder.bypassCount++;
    return () => void holder.bypassCount--;
  }

  /** Revokes leases for a clear or an invalidation that this node holds. Returns how long they matter yet. */
  revokeForRemoval({ members, slots }: Pick<RevokeLeases, "members" | "slots">, now: Now): number {
    const { view, store, hints } = this.#parts;
    let endsMs = now.monoMs;
    for (const member of members) {
      if (member === view.self || !view.isMember(member)) continue;
      const leaseEndsMs = this.revoke(member, Number.POSITIVE_INFINITY, now);
      const revocation = this.#holderOf(member).revocation!; // just revoked
      if (slots.length === 0) revocation.rulesSeq = store.invalidations.seq;
      for (const slot of slots)
        if (view.ring?.ownerOf(slot) === member && view.ring.isReplica(slot, view.self))
          hints.addClear(member, slot, { version: store.clearedVersion(slot), ...NO_OPERATION });
      if (slots.length > 0 || this.#lacksRules(member, revocation)) endsMs = Math.max(endsMs, leaseEndsMs);
    }
    return endsMs - now.monoMs;
  }

  /** Whether a first replica of an earlier ring may still hold a lease. */
  get hasFormers(): boolean {
    return this.#formerRings.length > 0;
  }

  /** Whether a former first replica of the slot may still answer alone under its old ring (invariant 4). */
  isHeldByFormer(slot: Slot, { monoMs }: Now): boolean {
    if (!this.hasFormers) return false;
    const { view, isRefusing } = this.#parts;
    return this.#formerRings.some((ring) => {
      const [former, ...grantors] = ring.preferenceList(slot) as [MemberId, ...MemberId[]];
      if (former === view.self || former === view.ring?.ownerOf(slot) || grantors.length === 0) return false;
      // An evicted member has lost its membership lease, without which it answers no default read.
      if (!(view.isMember(former) || view.hasLeft(former)) || isRefusing(former)) return false;
      if (Number.isFinite(this.#adoptedMs(former))) return false;
      return grantors.every((id) =>
        id === view.self
          ? monoMs < this.#holderOf(former).endsMs
          : monoMs < this.#adoptedMs(id) + READ_LEASE_MS,
      );
    });
  }

  /** A time by which the member had adopted the current ring; `Infinity` if it has not reported that ring. */
  #adoptedMs(member: MemberId): number {
    const { ringId, ringSinceMs } = this.#holderOf(member);
    return ringId === this.#parts.view.ring?.id ? ringSinceMs : Number.POSITIVE_INFINITY;
  }

  /** Notes that the member's port refuses connections. Its process has ended, and its lease with it. */
  refused(member: MemberId): void {
    this.#holderOf(member).endsMs = NEVER;
    this.#refusing.add(member);
  }

  ringChanged(ring: Ring, previous: Ring | undefined): void {
    const rings = previous === undefined ? [] : [...this.#formerRings, previous];
    this.#formerRings = rings.filter(({ id }) => id !== ring.id).slice(-FORMER_RINGS_MAX);
  }

  /** Forgets the former rings, and the members that have left, once all their leases have run out. */
  review({ monoMs }: Now): void {
    const { view, slots } = this.#parts;
    if (!this.hasFormers || monoMs < slots.settledMs + READ_LEASE_MS) return;
    this.#formerRings = [];
    for (const id of this.#holders.keys()) if (!view.isMember(id)) this.#holders.delete(id);
  }

  #holderOf(member: MemberId): Holder {
    let holder = this.#holders.get(member);
    if (holder === undefined) {
      holder = {
        endsMs: this.#parts.startedMs + READ_LEASE_MS,
        ringId: undefined,
        ringSinceMs: NEVER,
        bypassCount: 0,
        revocation: undefined,
        revokedMs: 0,
        restoredMs: NEVER,
      };
      this.#holders.set(member, holder);
    }
    return holder;
  }
}
