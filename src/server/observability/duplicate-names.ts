// Remembers the processes that have lost their name to a later one (`core/membership/namesake.ts`). They are
// in no member table, and show only by dialling the members again and again.

import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus } from "../../core/status.ts";

/** A process that has not dialled for this long is taken to have stopped. */
const SILENCE_MS_MAX = 10_000;

/** Holds at most one address for each member. */
export class DuplicateNames {
  readonly #seen = new Map<MemberId, { readonly address: string; readonly atMs: number }>();

  note({ id, address }: Pick<MemberStatus, "id" | "address">, nowMs: number): void {
    for (const [name, { atMs }] of this.#seen) if (nowMs - atMs > SILENCE_MS_MAX) this.#seen.delete(name);
    this.#seen.set(id, { address, atMs: nowMs });
  }

  /** Adds `duplicateAddress` to the live members whose name a process at another address uses too. */
  annotate(members: readonly MemberStatus[], nowMs: number): readonly MemberStatus[] {
    return members.map((member) => {
      const seen = this.#seen.get(member.id);
      if (seen === undefined || nowMs - seen.atMs > SILENCE_MS_MAX) return member;
      const isDuplicate = member.liveness === "alive" && member.address !== seen.address;
      return isDuplicate ? { ...member, duplicateAddress: seen.address } : member;
    });
  }
}
