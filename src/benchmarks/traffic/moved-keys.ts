// Computes the fraction of keys that move when a node joins, and the theoretical minimum. It builds the same
// hash rings as nodes and clients do.

import type { MemberId } from "../../base/ids.ts";
import { isInRing } from "../../core/messages/members.ts";
import { Ring, type RingMember, ringParameters } from "../../core/ring/ring.ts";
import { idealMovedShare, movedShare } from "../../core/ring/ring-diff.ts";
import type { NodeStatus } from "../../core/status.ts";
import { loadHashes } from "../../io/hashes.ts";

/** The fraction of keys (0 to 1) that move when a node joins, and the smallest fraction that must move. */
export interface MovedKeys {
  readonly moved: number;
  readonly ideal: number;
}

/** Returns the fraction of keys that move when `newcomer` joins. `status` may predate or follow the join. */
export async function movedByJoin(status: NodeStatus, newcomer: string): Promise<MovedKeys> {
  const hashes = await loadHashes();
  const others = ringMembersOf(status).filter(({ id }) => id !== newcomer);
  const parameters = ringParameters(status.replicas);
  const member = status.members.find(({ id }) => id === newcomer);
  const joined = { id: newcomer as MemberId, weight: member?.weight ?? 1, zone: member?.zone ?? "" };
  const before = Ring.build(others, parameters, hashes);
  const after = Ring.build([...others, joined], parameters, hashes);
  return { moved: movedShare(before, after), ideal: idealMovedShare(before, after) };
}

export function ringMembersOf({ members }: NodeStatus): RingMember[] {
  return members
    .filter(({ ringState }) => isInRing(ringState))
    .map(({ id, weight, zone }) => ({ id: id as MemberId, weight, zone }));
}
