// What has changed in the topology: how a node says it to its clients, and how a client takes it.
//
// Records of members change far more often than what clients route by: a join writes some fifteen, and three
// of them matter here. A client is told the whole topology when it connects, and from then on what is
// another. Who is not well is told whole each time, so that what another node said of it before is over.

import type { MemberId } from "../base/ids.ts";
import type { Liveness } from "./messages/members.ts";
import type { Topology, TopologyMember, TopologyNews } from "./messages/replies.ts";

/** Where more members than this share have changed, the whole topology is told: it takes hardly more. */
const CHANGED_SHARE_MAX = 0.5;

/**
 * What is to be said to clients that know `before`: the news, or the whole topology where they would not be
 * shorter; `undefined` for nothing.
 */
export function updateOf(before: Topology, topology: Topology): TopologyNews | Topology | undefined {
  const { ringId, members } = topology;
  if (ringId === "" || before.ringId === "") return ringId === before.ringId ? undefined : topology;
  const known = new Map(before.members.map((member) => [member.id, member]));
  const changed = members.filter((member) => !isSamePlace(member, known.get(member.id)));
  const isAsWell = members.every(({ id, liveness }) => known.get(id)?.liveness === liveness);
  for (const { id } of members) known.delete(id);
  const gone = [...known.keys()];
  if (ringId === before.ringId && isAsWell && changed.length === 0 && gone.length === 0) return undefined;
  if (changed.length + gone.length > members.length * CHANGED_SHARE_MAX) return topology;
  const those = (state: Liveness): MemberId[] =>
    members.filter(({ liveness }) => liveness === state).map(({ id }) => id);
  const [suspect, dead] = [those("suspect"), those("dead")];
  return { kind: "topologyNews", ringId, members: changed, gone, suspect, dead };
}

/**
 * The members after the news, in the order of `before`, new ones last; `before` itself when it says nothing
 * new.
 */
export function withUpdate(before: readonly TopologyMember[], news: TopologyNews): readonly TopologyMember[] {
  const unwell = new Map<MemberId, Liveness>();
  for (const id of news.suspect) unwell.set(id, "suspect");
  for (const id of news.dead) unwell.set(id, "dead");
  const changed = new Map(news.members.map((member) => [member.id, member]));
  const gone = new Set(news.gone);
  let isSame = true;
  const members: TopologyMember[] = [];
  for (const member of before) {
    const { id } = member;
    const told = changed.get(id);
    changed.delete(id);
    const liveness = unwell.get(id) ?? "alive";
    const isKept = !gone.has(id) && member.liveness === liveness && isSamePlace(told ?? member, member);
    if (!isKept) isSame = false;
    if (!gone.has(id)) members.push(isKept ? member : { ...(told ?? member), liveness });
  }
  if (isSame && changed.size === 0) return before;
  return [...members, ...changed.values()];
}

function isSamePlace(a: TopologyMember, b: TopologyMember | undefined): boolean {
  if (b === undefined || a.ringState !== b.ringState) return false;
  return a.address === b.address && a.zone === b.zone && a.weight === b.weight;
}
