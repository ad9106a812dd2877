// Two processes with one name. The cluster takes the later one for a restart of the member, and cannot do
// otherwise: the earlier one may be a hung process that a platform has replaced.
//
// The earlier process therefore *stands by* once it hears of its namesake. It leaves its ring, and answers no
// probes, which would keep the namesake's record alive. It goes on dialling the members, which tell it that
// record. When the namesake has died or left, it rejoins as a restarted node does (`node/cluster.ts`).

import { type GossipMessage, type MemberRecord, recordsOf } from "../messages/members.ts";
import { absentRecord, isOut, isPlausible, mergeRecords } from "./record-merge.ts";

/** A process, as its member record or its handshake describes it. */
export type NodeBoot = Pick<MemberRecord, "id" | "address" | "generation">;

/** Whether `record` is of a later process with the same name, at another address. */
export function supersedes(record: MemberRecord, boot: NodeBoot): boolean {
  return record.id === boot.id && record.generation > boot.generation && record.address !== boot.address;
}

/** Whether the namesake has given up the name. */
export function hasEnded({ liveness, ringState }: MemberRecord): boolean {
  return liveness === "dead" || isOut(ringState);
}

/** Merges what a message says about this node's namesake into the `known` record, if there is either. */
export function namesakeAfter(
  message: GossipMessage,
  { known, self, wallMs }: { known: MemberRecord | undefined; self: NodeBoot; wallMs: number },
): MemberRecord | undefined {
  const records = recordsOf(message);
  const told = records.find((record) => record.id === self.id && isPlausible(record, wallMs));
  if (told !== undefined && supersedes(told, self)) return mergeRecords(known ?? told, told);
  const isForgotten = message.kind === "sync" && records.length > 0 && told === undefined;
  return known !== undefined && isForgotten ? absentRecord(known, "left") : known;
}
