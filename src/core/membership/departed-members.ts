// Compact tombstones for members that left the ring a while ago. Only the last departed generation and its
// address are kept, so that thousands fit. They keep a stale record, or a node that returns from a long
// partition, from being taken for a new member. Starting nodes receive the list (`Departed`), because every
// member that saw the departure may itself be gone.

import type { MemberId } from "../../base/ids.ts";
import type { DepartedBoot, MemberRecord } from "../messages/members.ts";
import { absentRecord } from "./record-merge.ts";

/** The most tombstones of departed members: as many as fit in one message. The oldest are dropped. */
export const DEPARTED_MAX = 8_192;
/** A member's tombstone is kept for 24 hours, the longest absence after which it may safely return. */
const REMEMBERED_MS = 86_400_000;

interface Boot {
  readonly address: string;
  readonly generation: number;
  /** When the member left the ring, in monotonic time. */
  readonly outSinceMs: number;
}

/** The last departed generation of each member that the member table has dropped. */
export class DepartedMembers {
  readonly #boots = new Map<MemberId, Boot>();

  add({ id, address, generation }: Pick<MemberRecord, "id" | "address" | "generation">, outSinceMs: number) {
    if ((this.#boots.get(id)?.generation ?? 0) > generation) return;
    this.#boots.set(id, { address, generation, outSinceMs });
    if (this.#boots.size > DEPARTED_MAX) this.#boots.delete(this.#boots.keys().next().value!);
  }

  /** Whether the record belongs to a generation that is known to have departed. */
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
