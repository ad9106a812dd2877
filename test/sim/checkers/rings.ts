// Checks ring invariants: equal ring IDs mean equal members and so equal tables, and every table has distinct
// replicas for each slot and respects the share caps. Keeps the rings by ID for the other checkers.

import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { type MemberId, type RingId, SLOT_COUNT, type Slot } from "../../../src/base/ids.ts";
import { isInRing } from "../../../src/core/messages/members.ts";
import { transitText } from "../../../src/core/messages/transit.ts";
import { Ring, type RingMember, ringParameters } from "../../../src/core/ring/ring.ts";
import { ringMemberOf } from "../../../src/core/status.ts";
import type { NodeProcess } from "../world/node-process.ts";
import { Violation } from "./violation.ts";

export class RingRegistry {
  readonly #hashes: Hashes;
  readonly #rings = new Map<string, Ring>();
  readonly #members = new Map<string, string>();

  constructor(hashes: Hashes) {
    this.#hashes = hashes;
  }

  /** Checks and records the new ring of a node whose ring has changed. */
  seen(node: NodeProcess): void {
    const { status } = node;
    if (status === undefined || status.ringId === "") return;
    const members: RingMember[] = status.members
      .filter(({ ringState }) => isInRing(ringState))
      .map(ringMemberOf);
    const listed = members
      .map(({ id, weight, zone, transit }) => `${id} ${weight} ${zone} ${transitText({ transit })}`)
      .sort()
      .join("\n");
    const known = this.#members.get(status.ringId);
    if (known === undefined) {
      const ring = Ring.build(members, ringParameters(status.replicas), this.#hashes);
      if (ring.id !== status.ringId) {
        throw new Violation("ring id", `${node.id} says ${status.ringId} for the members of ${ring.id}`);
      }
      checkTable(ring);
      this.#members.set(status.ringId, listed);
      this.#rings.set(status.ringId, ring);
    } else if (known !== listed) {
      throw new Violation("same ring id, same ring", `${status.ringId}:\n${known}\nand\n${listed}`);
    }
  }

  get(ringId: RingId | ""): Ring | undefined {
    return this.#rings.get(ringId);
  }

  /** Returns the replicas of a key in the ring with this ID, which some node must have used. */
  replicasOf(ringId: RingId | "", key: string): readonly MemberId[] {
    return this.get(ringId)?.preferenceList(slotOfKey(key)) ?? [];
  }
}

/**
 * Checks that every slot has min(replicas, members) distinct replicas, and that no member owns more slots
 * than its cap: 106 % of its fair share, plus one.
 */
function checkTable(ring: Ring): void {
  const copies = Math.min(ring.replicas, ring.members.length);
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const list = ring.preferenceList(slot as Slot);
    if (list.length !== copies || new Set(list).size !== copies || list[0] !== ring.ownerOf(slot as Slot)) {
      throw new Violation("distinct replicas", `slot ${slot} of ring ${ring.id}: ${list.join()}`);
    }
  }
  // An intermediate ring has the owners of both its ends.
  for (const end of Object.values(ring.ends ?? {})) checkTable(end as Ring);
  for (const { id } of ring.ends === undefined ? ring.members : []) {
    const owned = ring.slotsOwnedBy(id);
    if (owned > 1.06 * ring.idealShare(id) * SLOT_COUNT + 1) {
      throw new Violation("balanced ring", `${id} owns ${owned} slots of ring ${ring.id}`);
    }
  }
}
