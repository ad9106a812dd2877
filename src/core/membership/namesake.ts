// Two processes with one name. The cluster takes the later one for a restart of the member, and cannot do
// otherwise: the earlier one may be a hung process that a platform has replaced.
//
// The earlier process therefore *stands by* once it hears of its namesake. It leaves its ring, and answers no
// probes, which would keep the namesake's record alive. It goes on dialling the members, which tell it that
// record. When the namesake has died or left, it rejoins as a restarted node does
// (`liveness/membership-boots.ts`). If all members were displaced or have restarted, none can tell it. So a
// node that is told nothing dials the namesake too, and looks for a cluster anew if it finds evidence of the
// end (`lifecycle/bootstrap.ts`). Silence is no evidence: the namesakes may serve behind a partition.
//
// Both may advertise one address, such as a DNS name that now leads to the later process. But a higher
// generation at a node's own address may also be its predecessor, whose clock was ahead. A node finds that
// one in its first member table, so only a record that arrives afterwards is a namesake.

import { mark } from "../../base/marks.ts";
import { type GossipMessage, type MemberRecord, recordsOf } from "../messages/members.ts";
import type { DiscoveryResult } from "../state-machine.ts";
import { absentRecord, isOut, isPlausible, mergeRecords } from "./record-merge.ts";

/** A process, as its member record or its handshake describes it. */
export type NodeBoot = Pick<MemberRecord, "id" | "address" | "generation">;

interface Receiver {
  readonly self: NodeBoot;
  /** The record of its namesake so far. */
  readonly known: MemberRecord | undefined;
  /** Whether it has received the member table of its cluster. */
  readonly hasTable: boolean;
  readonly wallMs: number;
}

/** Whether `record` is of a later process with the same name: at another address, unless `isAnyAddress`. */
export function supersedes(record: MemberRecord, boot: NodeBoot, isAnyAddress = false): boolean {
  const isLater = record.id === boot.id && record.generation > boot.generation;
  return isLater && (isAnyAddress || record.address !== boot.address);
}

/** Whether the namesake has given up the name. */
export function hasEnded({ liveness, ringState }: MemberRecord): boolean {
  return liveness === "dead" || isOut(ringState);
}

/**
 * Whether a discovery round shows that the namesake or its cluster has ended: its port refuses connections,
 * or as many nodes as half of the ring have no cluster. Those wait for this node to forget its own.
 */
export function showsEnd(sights: readonly DiscoveryResult[], namesake: NodeBoot, ringSize: number): boolean {
  const listed = sights.find(({ at }) => at === namesake.address)?.listed;
  if (listed?.every(({ answer }) => answer === "refused") === true) return true;
  const clusterless = sights.flatMap(({ met }) => met).filter(({ clusterId }) => clusterId === "");
  const haveRestarted = 2 * new Set(clusterless.map(({ id }) => id)).size >= Math.max(1, ringSize);
  mark("displaced node meets restarted members", haveRestarted);
  return haveRestarted;
}

/** Merges what a message says about this node's namesake into the `known` record, if there is either. */
export function namesakeAfter(
  message: GossipMessage,
  { self, known, hasTable, wallMs }: Receiver,
): MemberRecord | undefined {
  const records = recordsOf(message);
  const told = records.find((record) => record.id === self.id && isPlausible(record, wallMs));
  if (told !== undefined && supersedes(told, self, hasTable || known !== undefined)) {
    mark("namesake at the same address", told.address === self.address);
    return mergeRecords(known ?? told, told);
  }
  const isForgotten = message.kind === "sync" && records.length > 0 && told === undefined;
  return known !== undefined && isForgotten ? absentRecord(known, "left") : known;
}
