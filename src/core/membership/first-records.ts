// The initial records of the member table: this node's own, and those of the former members that a founder
// expects to return.

import type { MemberRecord } from "../messages/members.ts";
import type { FormerMember } from "../warm-start.ts";
import { absentRecord } from "./record.ts";
import { placeAfterRestart } from "./view.ts";

/** The members that a new table starts with. */
export interface Beginning {
  readonly self: FormerMember;
  readonly startsInRing: boolean;
  readonly formerMembers?: readonly FormerMember[];
}

/** This node's own record as it starts. */
export function initialRecord({ self, startsInRing, formerMembers = [] }: Beginning): MemberRecord {
  const own = { ...formerRecord(self), liveness: "alive", ringState: "joining" } as const;
  if (!startsInRing) return own;
  const former = formerMembers.find(({ id }) => id === self.id);
  const hasOthers = formerMembers.some(({ id }) => id !== self.id);
  const place = former === undefined ? {} : placeAfterRestart(own, formerRecord(former));
  return { ...own, ...place, ringState: hasOthers ? "warming" : "active" };
}

/** The record of a ring member that has not returned yet. */
export function formerRecord(member: FormerMember): MemberRecord {
  return absentRecord(member, "active");
}
