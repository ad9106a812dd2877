// The intermediate rings of a ring change. In each step, a slot exchanges at most a minority of its replicas:
// (A B C), (A B D), (A D E), (D E F). The replicas that stay are a quorum while the new ones get in sync.
//
// Invariants, tested as properties:
// S1. A slot gains only replicas that it has in the last ring, so steps add no copies.
// S2. A slot never regains a replica, so a member that has missed steps cannot mistake its copy for current.
// S3. A slot's dead replicas are replaced first, and its owner last.
// S4. Replicas that are in distinct zones in the first and the last ring are so in every step.
//
// Source: single-server changes in Raft (Ongaro 2014, 4.1), for all slots together.
// Rejected: joint quorums, for which every count of a majority would need two lists.

import { type MemberId, SLOT_COUNT } from "../../base/ids.ts";
import type { MemberRecord } from "../messages/members.ts";
import { isOutgoing, stepOf } from "../messages/transit.ts";
import type { ListPairs } from "./list-pairs.ts";
import { PreferenceListInterner } from "./preference-list-interner.ts";
import type { PreferenceLists } from "./preference-lists.ts";

type List = readonly MemberId[];
type Member = Pick<MemberRecord, "id" | "zone" | "weight" | "transit">;
/** Something of the rings before and after a change. */
export type Ends<T> = Readonly<Record<"first" | "last", T>>;

/** How many of that many replicas a quorum can do without. */
export function spareOf(copies: number): number {
  return (copies - 1) >> 1;
}

/**
 * The members of the first and the last ring; `undefined` if no step can lie between them, because one has
 * fewer members than a quorum of `copies`.
 */
export function endMembersOf(
  members: readonly Member[],
  copies: number,
): Ends<readonly Member[]> | undefined {
  const first = members
    .filter(({ transit }) => transit?.role !== "entering")
    .map(({ id, transit, ...own }) => ({ id, zone: (transit ?? own).zone, weight: (transit ?? own).weight }));
  const last = members
    .filter((each) => !isOutgoing(each))
    .map(({ id, zone, weight }) => ({ id, zone, weight }));
  return Math.min(first.length, last.length) >= copies - spareOf(copies) ? { first, last } : undefined;
}

/** Returns each slot's replicas in the members' step, and its owner as an index into `members`. */
export function computeSteppedLists(
  ends: ListPairs,
  { members, copies }: { readonly members: readonly Member[]; readonly copies: number },
): PreferenceLists & { readonly owners: Uint16Array } {
  const byId = new Map(members.map((member, index) => [member.id, { ...member, index }]));
  const rules = {
    copies,
    count: stepOf(members) * spareOf(copies),
    memberOf: (id: MemberId) => byId.get(id)!,
  };
  const lists = new PreferenceListInterner([...byId.keys()]);
  const placed = ends.distinct.map(({ before, after, slots }) => {
    const row = exchanged(before, after, rules).map((id) => byId.get(id)!.index);
    const index = lists.intern(row);
    lists.distinct[index]!.slots += slots;
    return { index, owner: row[0]! };
  });
  const [indexes, owners] = [new Uint16Array(SLOT_COUNT), new Uint16Array(SLOT_COUNT)];
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const { index, owner } = placed[ends.indexes[slot]!]!;
    indexes[slot] = index;
    owners[slot] = owner;
  }
  return { distinct: lists.distinct, indexes, owners };
}

/** The `copies` replicas of a slot that has gained `count` of those that only the `last` list has. */
function exchanged(
  first: List,
  last: List,
  { copies, count, memberOf }: { copies: number; count: number; memberOf(id: MemberId): Member },
): List {
  const coming = last.filter((id) => !first.includes(id));
  const going = first.filter((id) => !last.includes(id));
  let list = first;
  for (let gained = 0; gained < count && coming.length > 0; gained++) {
    const dead = going.findIndex((id) => memberOf(id).transit?.role === "dead");
    const [lost] = list.length === copies ? going.splice(dead, 1) : []; // -1 is the last
    const kept = list.filter((id) => id !== lost);
    const apart = coming.findIndex((id) => kept.every((other) => memberOf(other).zone !== memberOf(id).zone));
    list = [...kept, ...coming.splice(Math.max(0, apart), 1)];
  }
  return coming.length > 0 ? list : [...last, ...going];
}
