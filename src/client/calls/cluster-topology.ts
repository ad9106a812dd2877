// The cluster as `Cache.topology` reports it.

import { SLOT_COUNT } from "../../base/ids.ts";
import { isInRing, type Liveness, type RingState } from "../../core/messages/members.ts";
import type { ClientCore } from "../core/client-core.ts";

/** A cluster member, as last reported to this client. */
export interface ClusterMember {
  readonly id: string;
  /** The member's `host:port`. */
  readonly address: string;
  readonly zone: string;
  readonly weight: number;
  /** The member's state in the ring. */
  readonly state: RingState;
  readonly liveness: Liveness;
  /** The fraction of all slots that the member owns, 0 to 1. */
  readonly share: number;
  /** Whether this client has a usable connection to the member. */
  readonly isConnected: boolean;
}

/** The cluster, as last reported to this client. */
export interface ClusterTopology {
  /** Identifies the ring: equal IDs mean equal slot assignments. */
  readonly ringId: string;
  /** Replicas per key. */
  readonly replicas: number;
  /** Sorted by ID. */
  readonly members: readonly ClusterMember[];
}

export function topologyOf(core: ClientCore): ClusterTopology {
  const { view } = core;
  const members = view.members.map((member) => ({
    id: member.id,
    address: member.address,
    zone: member.zone,
    weight: member.weight,
    state: member.ringState,
    liveness: member.liveness,
    share: isInRing(member.ringState) ? (view.ring?.slotsOwnedBy(member.id) ?? 0) / SLOT_COUNT : 0,
    isConnected: core.isConnected(member.address),
  }));
  return { ringId: view.ringId, replicas: view.ring?.replicas ?? 0, members };
}
