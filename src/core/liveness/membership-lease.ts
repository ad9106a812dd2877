// A lease that stops a partitioned node from serving with an outdated ring. The node coordinates quorum
// operations only while at least half of its ring, itself included, has answered a heartbeat sent in the last
// `leaseMs`. Default reads need the lease too, and `async` writes do not.
//
// Why: a strict majority of the ring may evict a member that has been dead for `leaseMs`, and reassign its
// slots without its knowledge. Members evicted together may be a majority of some slot's replicas. They would
// still form a quorum among themselves, and read values that were overwritten elsewhere (split brain).
//
// Two rules prevent that:
// 1. A heartbeat counts from when it was *sent*, so time in a socket or in a paused process never extends a
//    lease.
// 2. Nodes do not answer heartbeats from a member that they consider dead (`node/peer-dispatcher.ts`). After
//    a partition, that member thus learns that it was declared dead before it regains a lease. A node that
//    has left the ring still answers. But it announces its departure in the same step, and syncs with each
//    member until it exits. So other members learn of the departure no later than they get the answer.
//
// The bound: a node partitioned at T coordinates no quorum operation from T + `leaseMs` on, whatever its
// failure detector says. The others cannot evict it earlier: they find it dead after T, and then wait
// `leaseMs`. Half of the ring is enough, because the rest is then no strict majority.
//
// The same bound holds for a member that dies while leaving. If a member leaves while partitioned and is not
// yet found dead, new replicas wait for it (`repair/replica-warm-up.ts`).
//
// In a healthy cluster of any size, every member is pinged within one lease (heartbeats.ts), so half of the
// ring has answered within half a lease.
// Source: leases counted from the sending of a heartbeat, as in Raft (Ongaro, 6.4.1).

import type { MemberId } from "../../base/ids.ts";
import type { Now } from "../state-machine.ts";

export interface MembershipLeaseParts {
  readonly self: MemberId;
  readonly leaseMs: number;
  /** The members of this node's ring; empty while the node has no ring. */
  ringMemberIds(): readonly MemberId[];
  /** The monotonic send time of the latest heartbeat that the member answered. */
  answeredMs(member: MemberId): number;
}

/** A lease to coordinate requests, held while half of the ring has recently answered a heartbeat. */
export class MembershipLease {
  readonly #parts: MembershipLeaseParts;
  /** When the lease expires. Cached, and recomputed only once that time has passed. */
  #endsMs = Number.NEGATIVE_INFINITY;

  constructor(parts: MembershipLeaseParts) {
    this.#parts = parts;
  }

  /** Whether this node may coordinate quorum operations. O(1) while the lease holds, else O(members). */
  isHeld({ monoMs }: Now): boolean {
    if (monoMs < this.#endsMs) return true;
    this.#endsMs = this.#halfAnsweredMs(monoMs) + this.#parts.leaseMs;
    return monoMs < this.#endsMs;
  }

  /** Revokes the lease, after a clock jump has invalidated the heartbeat answers that it was based on. */
  end(): void {
    this.#endsMs = Number.NEGATIVE_INFINITY;
  }

  /** When the lease was last renewed: half of the ring has answered a heartbeat sent then or later. */
  #halfAnsweredMs(monoMs: number): number {
    const times = this.#answeredMs(monoMs).sort((a, b) => b - a);
    return times[Math.ceil(times.length / 2) - 1] ?? Number.NEGATIVE_INFINITY;
  }

  /** The send time of the last heartbeat that each ring member answered. For this node: `monoMs`. */
  #answeredMs(monoMs: number): number[] {
    const { self, answeredMs, ringMemberIds } = this.#parts;
    return ringMemberIds().map((id) => (id === self ? monoMs : answeredMs(id)));
  }
}
