// The evictions that an operator has asked for. Each is a ring change without a pre-copy, and takes effect at
// once unless the members are still copying slots after the last one. If the two overlapped, a new replica
// would count the dead members of both rings as one lost quorum, and empty slots that have two good copies.

import type { MemberId } from "../../base/ids.ts";
import { isInRing, type MemberRecord } from "../messages/members.ts";

/** The longest wait. A member's copy may itself be waiting for the member that is evicted next. */
const WAIT_MS_MAX = 30_000;

export interface EvictionView {
  readonly records: readonly MemberRecord[];
  readonly ringId: string;
  /** The members of the ring before the current one. */
  readonly previous: readonly { readonly id: MemberId }[];
  /** How long ago this node adopted the current ring. */
  readonly ringAgeMs: number;
}

/** Returns the requested member that may be evicted now, if any. */
export function nextEviction(requested: ReadonlySet<MemberId>, view: EvictionView): MemberId | undefined {
  const { records, ringId, previous, ringAgeMs } = view;
  const followsEviction = records.some(
    ({ id, ringState }) => ringState === "evicted" && previous.some((member) => member.id === id),
  );
  const isCopying = ({ id, ringState, liveness, settledRingId }: MemberRecord): boolean =>
    isInRing(ringState) && liveness !== "dead" && !requested.has(id) && settledRingId !== ringId;
  const mustWait = followsEviction && ringAgeMs < WAIT_MS_MAX && records.some(isCopying);
  return mustWait ? undefined : [...requested][0];
}
