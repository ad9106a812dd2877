// What a client of the previous release is told during the steps of a ring change.

import { isInTransit } from "../messages/members.ts";
import type { Topology } from "../messages/replies.ts";
import type { Ring } from "../ring/ring.ts";

/**
 * The topology for a client of the previous release, which cannot compute an intermediate ring. It gets an
 * end that shares a quorum of each slot with the step, so that it can still list keys.
 */
export function withoutSteps(topology: Topology, ring: Ring | undefined): Topology {
  if (!topology.members.some(isInTransit)) return topology;
  const end = ring?.ends && (ring.keepsQuorumsIn(ring.ends.last) ? ring.ends.last : ring.ends.first);
  const members = (end?.members ?? []).map((member) => ({
    ...topology.members.find(({ id }) => id === member.id)!,
    ...member,
    transit: undefined,
  }));
  return { ...topology, ringId: end?.id ?? "", members };
}
