// Incremental topology updates: how a node computes them, and how a client applies them.
//
// Most changes to member records do not affect routing, and clients are not told of those. A client gets the
// whole topology when it connects, and only differences afterwards. A client may get updates from several
// nodes. So each update lists all suspect and dead members, and the client treats all other members as alive.

import type { MemberId } from "../../base/ids.ts";
import type { Liveness } from "./members.ts";
import type { Topology, TopologyMember, TopologyUpdate } from "./replies.ts";
import { compareTransit } from "./transit.ts";

/** If a larger share of the members changed, the whole topology is sent, as an update would save little. */
const CHANGED_SHARE_MAX = 0.5;

/**
 * Returns the message that brings a client from the topology `before` to `topology`: an incremental update,
 * the whole topology if most members changed, or `undefined` if nothing changed.
 */
export function updateOf(before: Topology, topology: Topology): TopologyUpdate | Topology | undefined {
  const { ringId, members } = topology;
  if (ringId === "" || before.ringId === "") return ringId === before.ringId ? undefined : topology;
  const known = new Map(before.members.map((member) => [member.id, member]));
  const changed = members.filter((member) => !isSamePlace(member, known.get(member.id)));
  const hasSameLiveness = members.every(({ id, liveness }) => known.get(id)?.liveness === liveness);
  for (const { id } of members) known.delete(id);
  const gone = [...known.keys()];
  if (ringId === before.ringId && hasSameLiveness && changed.length === 0 && gone.length === 0)
    return undefined;
  if (changed.length + gone.length > members.length * CHANGED_SHARE_MAX) return topology;
  const those = (state: Liveness): MemberId[] =>
    members.filter(({ liveness }) => liveness === state).map(({ id }) => id);
  const [suspect, dead] = [those("suspect"), those("dead")];
  return { kind: "topologyUpdate", ringId, members: changed, gone, suspect, dead };
}

/** Applies a topology update, appending new members. Returns `before` itself if nothing changed. */
export function withUpdate(
  before: readonly TopologyMember[],
  update: TopologyUpdate,
): readonly TopologyMember[] {
  const notAlive = new Map<MemberId, Liveness>();
  for (const id of update.suspect) notAlive.set(id, "suspect");
  for (const id of update.dead) notAlive.set(id, "dead");
  const changed = new Map(update.members.map((member) => [member.id, member]));
  const gone = new Set(update.gone);
  let isSame = true;
  const members: TopologyMember[] = [];
  for (const member of before) {
    const { id } = member;
    const updated = changed.get(id);
    changed.delete(id);
    const liveness = notAlive.get(id) ?? "alive";
    const isKept = !gone.has(id) && member.liveness === liveness && isSamePlace(updated ?? member, member);
    if (!isKept) isSame = false;
    if (!gone.has(id)) members.push(isKept ? member : { ...(updated ?? member), liveness });
  }
  if (isSame && changed.size === 0) return before;
  return [...members, ...changed.values()];
}

function isSamePlace(a: TopologyMember, b: TopologyMember | undefined): boolean {
  if (b === undefined || a.ringState !== b.ringState) return false;
  return a.address === b.address && a.zone === b.zone && a.weight === b.weight && compareTransit(a, b) === 0;
}
