// How long a node that is cut off may go on as if it were not. It coordinates quorum operations only while at
// least half of its ring, itself included, has answered a heartbeat that it sent within the lease. What may
// be done without a quorum (`async` writes, reads of mode `one`) needs no lease.
//
// Why: a strict majority of the ring may evict a member once it has been dead for `leaseMs`, and give its
// slots away without its knowledge. Members that are evicted together may be a majority of some slot's
// replicas. They would still find a quorum among themselves, and read what has been overwritten elsewhere.
//
// Two rules keep them from it:
// 1. A heartbeat counts from when it was *sent*. So nothing that lay in a socket or waited for a paused
//    process makes a lease longer.
// 2. A heartbeat of a member that is held dead is not answered (`node/peers.ts`). So after a cut a node hears
//    what became of it before it has a lease again. A member that has left answers all the same. But it tells
//    everybody in the same step that it has left, and asks each of them until it ends, so a member whose ring
//    still has it hears so with the answer.
//
// The bound: a node that is cut off at T coordinates no quorum operation from T + `leaseMs` on, whatever its
// failure detector has found. The others cannot evict it before: they find it dead after the cut at the
// earliest, and then wait for as long. Half of the ring is enough, because the others are then no strict
// majority.
//
// A member that leaves and is dead is no exception. One that leaves while it is cut off, and is not found
// dead yet, is waited for (`repair/warming.ts`).
//
// In a healthy cluster everybody was asked within the lease, however large it is (heartbeats.ts), so half of
// the ring has answered within half of it. Source: leases counted from the sending of a heartbeat as in
// Raft's (Ongaro, 6.4.1).

import type { MemberId } from "../../base/ids.ts";
import type { Now } from "../machine.ts";

/** What a lease is judged by. */
export interface ViewLeaseParts {
  readonly self: MemberId;
  readonly leaseMs: number;
  /** The members of this node's ring; empty while it has none. */
  ringMemberIds(): readonly MemberId[];
  /** When the latest heartbeat was sent that the member answered, in this node's monotonic clock. */
  answeredMs(member: MemberId): number;
}

/** See the top of the file. */
export class ViewLease {
  readonly #parts: ViewLeaseParts;
  /**
   * The end of the lease as of the last look. Later heartbeats, and members that came since, matter when it
   * has passed.
   */
  #endsMs = Number.NEGATIVE_INFINITY;

  constructor(parts: ViewLeaseParts) {
    this.#parts = parts;
  }

  /**
   * Whether this node may coordinate quorum operations. One comparison while the lease holds, otherwise a
   * look at every member.
   */
  isHeld({ monoMs }: Now): boolean {
    if (monoMs < this.#endsMs) return true;
    this.#endsMs = this.#halfAnsweredMs(monoMs) + this.#parts.leaseMs;
    return monoMs < this.#endsMs;
  }

  /** How long nothing is known of the member that has answered no heartbeat for the longest time. */
  silenceMs({ monoMs }: Now): number {
    return monoMs - Math.min(monoMs, ...this.#answeredMs(monoMs));
  }

  /** It has to be earned anew: the answers that it rests on were forgotten. */
  end(): void {
    this.#endsMs = Number.NEGATIVE_INFINITY;
  }

  /** The latest instant since which half of the ring has answered. */
  #halfAnsweredMs(monoMs: number): number {
    const times = this.#answeredMs(monoMs).sort((a, b) => b - a);
    return times[Math.ceil(times.length / 2) - 1] ?? Number.NEGATIVE_INFINITY;
  }

  /** For each member of the ring, since when it has answered; this node always does. */
  #answeredMs(monoMs: number): number[] {
    const { self, answeredMs, ringMemberIds } = this.#parts;
    return ringMemberIds().map((id) => (id === self ? monoMs : answeredMs(id)));
  }
}
