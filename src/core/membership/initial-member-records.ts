// The initial records of the member table: this node's own and, after a full cluster restart, those of the
// members listed in the snapshot.

import type { MemberRecord } from "../messages/members.ts";
import type { FormerMember } from "../shared/warm-start.ts";
import { placeAfterRestart } from "./gossip-update-handler.ts";
import { absentRecord } from "./record-merge.ts";

export interface InitialMembers {
  readonly self: FormerMember;
  readonly startsInRing: boolean;
  readonly formerMembers?: readonly FormerMember[];
}

/** Builds this node's own member record at startup. */
export function initialRecord({ self, startsInRing, formerMembers = [] }: InitialMembers): MemberRecord {
  const own = { ...formerRecord(self), liveness: "alive", ringState: "joining" } as const;
  if (!startsInRing) return own;
  const former = formerMembers.find(({ id }) => id === self.id);
  const hasOthers = formerMembers.some(({ id }) => id !== self.id);
  const place = former === undefined ? {} : placeAfterRestart(own, formerRecord(former));
  return { ...own, ...place, ringState: hasOthers ? "warming" : "active" };
}

/** Builds the initial record of a member that the snapshot lists: in the ring, but dead until it restarts. */
export function formerRecord(member: FormerMember): MemberRecord {
  return absentRecord(member, "active");
}
