// Compact tombstones for members that left the ring a while ago. They keep an old gossip record, or a node
// that returns from a long partition, from being taken for a new member. Each holds only the member's last
// generation (boot number) and address, so that thousands fit. A starting node receives the list from its
// peers, so the list outlives the members that saw the departures.

import type { MemberId } from "../../base/ids.ts";
import type { DepartedBoot, MemberRecord } from "../messages/members.ts";
import { absentRecord } from "./record-merge.ts";

/** The most departed members to remember: as many as fit in one message. The oldest are dropped. */
export const DEPARTED_MAX = 8_192;
/** How long a departed member is remembered. If it returns later, it is taken for a new member. */
const REMEMBERED_MS = 86_400_000;

interface Boot {
  readonly address: string;
  readonly generation: number;
  /** When the member left the ring, in monotonic time. */
  readonly outSinceMs: number;
}

/** Remembers the last generation (boot number) of each departed member that the member table dropped. */
export class DepartedMembers {
  /** How many members were forgotten early because the table was full. */
  droppedTotal = 0;
  readonly #boots = new Map<MemberId, Boot>();

  add({ id, address, generation }: Pick<MemberRecord, "id" | "address" | "generation">, outSinceMs: number) {
    if ((this.#boots.get(id)?.generation ?? 0) > generation) return;
    this.#boots.set(id, { address, generation, outSinceMs });
    if (this.#boots.size <= DEPARTED_MAX) return;
    this.droppedTotal++;
    this.#boots.delete(this.#boots.keys().next().value!);
  }

  /** Whether the record describes a process that is known to have left the ring. */
  covers({ id, generation }: MemberRecord): boolean {
    return generation <= (this.#boots.get(id)?.generation ?? 0);
  }

  /** Removes the member's tombstone and returns it as an `evicted` record. */
  take(id: MemberId): { readonly record: MemberRecord; readonly outSinceMs: number } | undefined {
    const boot = this.#boots.get(id);
    if (boot === undefined) return undefined;
    this.#boots.delete(id);
    return { record: outRecord({ id, ...boot }), outSinceMs: boot.outSinceMs };
  }

  forgetOld(nowMs: number): void {
    for (const [id, { outSinceMs }] of this.#boots)
      if (nowMs - outSinceMs >= REMEMBERED_MS) this.#boots.delete(id);
  }

  /** Returns all member tombstones in their wire form. */
  tell(nowMs: number): readonly DepartedBoot[] {
    return [...this.#boots].map(([id, { address, generation, outSinceMs }]) => {
      return { id, address, generation, outForMs: Math.max(0, Math.floor(nowMs - outSinceMs)) };
    });
  }
}

/** Builds a minimal member record that marks this generation as evicted from the ring. */
export function outRecord(boot: Pick<MemberRecord, "id" | "address" | "generation">): MemberRecord {
  return absentRecord({ ...boot, zone: "", weight: 1 }, "evicted");
}
