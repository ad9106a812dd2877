// Tracks secret rotation. Nodes exchange the fingerprints of their secrets, so that a node that missed a
// rotation step is reported before the next step would lock it out.
//
// The list of fingerprints (hashes) that most members have counts as the correct one. Without a majority,
// this node's own list does. A member with a different list is reported as `behind`. Fingerprints are sent
// only over authenticated links.

import { equalLists } from "../../base/connection/acl-grants.ts";
import type { MemberId } from "../../base/ids.ts";
import { MEMBERS_MAX } from "../../core/messages/limits.ts";
import type { MemberStatus, SecretsStatus } from "../../core/status.ts";

/** Records each member's secret fingerprints, and finds the members that differ from the majority. */
export class SecretRotationTracker {
  readonly #self: MemberId;
  readonly #fingerprints = new Map<MemberId, readonly string[]>();

  constructor(self: MemberId) {
    this.#self = self;
  }

  /** Records the fingerprints of a member's secrets, the active one first. */
  record(member: MemberId, fingerprints: readonly string[]): void {
    if (this.#fingerprints.has(member) || this.#fingerprints.size < MEMBERS_MAX)
      this.#fingerprints.set(member, fingerprints);
  }

  /**
   * Reports the members whose secrets differ from the majority's. `own` lists this node's secret
   * fingerprints. Deletes the records of dead members. It keeps those of members only suspected to be dead,
   * because a member sends its fingerprints again only when it reconnects or its secrets change.
   */
  status(own: readonly string[], members: readonly Pick<MemberStatus, "id" | "liveness">[]): SecretsStatus {
    const present = new Set(members.filter(({ liveness }) => liveness !== "dead").map(({ id }) => id));
    for (const member of this.#fingerprints.keys())
      if (!present.has(member)) this.#fingerprints.delete(member);
    const all = new Map<MemberId, readonly string[]>([[this.#self, own], ...this.#fingerprints]);
    const common = majorityList([...all.values()], own);
    const behind = [...all]
      .filter(([, list]) => !equalLists(list, common))
      .map(([member, list]) => ({ member, difference: differenceOf(list, common) }))
      .sort((a, b) => (a.member < b.member ? -1 : 1));
    return { inUse: own[0] ?? "", accepted: own, behind };
  }
}

/** Returns the list of secret fingerprints that most members have, or `own` if there is no majority. */
function majorityList(lists: readonly (readonly string[])[], own: readonly string[]): readonly string[] {
  const counts = new Map<string, number>();
  for (const list of lists) counts.set(list.join(), (counts.get(list.join()) ?? 0) + 1);
  return lists.find((list) => 2 * counts.get(list.join())! > lists.length) ?? own;
}

/** Describes how a member's list differs from the majority's, most urgent difference first. */
function differenceOf(list: readonly string[], common: readonly string[]): string {
  const missing = common.find((name) => !list.includes(name));
  if (missing !== undefined) return `does not accept ${missing}`;
  if (list[0] !== common[0]) return `uses ${list[0] ?? "none"} and not ${common[0] ?? "none"}`;
  return `still accepts ${list.find((name) => !common.includes(name)) ?? "others in another order"}`;
}
