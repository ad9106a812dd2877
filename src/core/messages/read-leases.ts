// The messages of the read lease (`leases/held-leases.ts`).

import type { MemberId, RingId, Slot } from "../../base/ids.ts";

/** A heartbeat that also asks for a read lease. The answer is a {@link LeasePong}, or else a plain `pong`. */
export interface LeasePing {
  readonly kind: "leasePing";
  readonly sentMs: number;
  readonly ringId: RingId;
}

/** A `pong` that grants a read lease, which counts from `sentMs`. */
export interface LeasePong {
  readonly kind: "leasePong";
  readonly sentMs: number;
  readonly monoMs: number;
  readonly wallMs: number;
  /** The grantor's generation. It knows nothing of what its earlier processes owed. */
  readonly generation: number;
  /** False if the grantor has yet to adopt the ring of the ping. */
  readonly isSameRing: boolean;
  /** The members whose ports refuse the grantor's connections. */
  readonly refusing: readonly MemberId[];
}

/** Asks a replica to grant no lease to members that have missed a clear or an invalidation which it holds. */
export interface RevokeLeases {
  readonly kind: "revokeLeases";
  readonly id: number;
  readonly members: readonly MemberId[];
  /** The cleared slots; none for an invalidation. */
  readonly slots: readonly Slot[];
}

export interface LeasesRevoked {
  readonly kind: "leasesRevoked";
  readonly id: number;
  /** For how much longer one of the members may answer reads without the removal. */
  readonly leftMs: number;
}

export type ReadLeaseMessage = LeasePing | LeasePong | RevokeLeases | LeasesRevoked;
