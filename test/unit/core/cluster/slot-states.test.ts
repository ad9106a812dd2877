import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import type { MemberId, Slot } from "../../../../src/base/ids.ts";
import { SlotStates } from "../../../../src/core/cluster/slot-states.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { replicaSlots } from "../../../../src/core/ring/ring-diff.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";

const SELF = "a" as MemberId;
let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function ringOf(...ids: string[]): Ring {
  const members = ids.map((id) => ({ id: id as MemberId, weight: 1, zone: "" }));
  return Ring.build(members, ringParameters(3), hashes);
}

/** Finds a hash slot that `member` replicates in ring `from` if `before`, and in ring `to` if `after`. */
function slotWith(from: Ring, to: Ring, member: MemberId, before: boolean, after: boolean): Slot {
  for (let index = 0; index < 16_384; index++) {
    const slot = index as Slot;
    if (from.isReplica(slot, member) === before && to.isReplica(slot, member) === after) return slot;
  }
  throw new Error("no such slot");
}

describe("SlotStates", () => {
  test("adopt marks all slots as in sync when the cluster is founded", () => {
    const slots = new SlotStates();

    const gained = slots.adopt(ringOf("a"), SELF, true);

    expect(gained).toEqual([]);
    expect(slots.isInSync(0 as Slot)).toBe(true);
    expect(slots.warmingCount).toBe(0);
  });

  test.each([
    ["a start", false],
    ["a change of the ring", true],
  ])("records when a slot came in sync after %s (isNewcomer: %s)", (_, isChange) => {
    const slots = new SlotStates();
    slots.adopt(ringOf("a", "b", "c"), SELF, false, isChange);

    slots.settle(0 as Slot, 1_000);

    expect(slots.isInSyncSince(0 as Slot, 999)).toBe(false);
    expect(slots.isNewcomer(0 as Slot)).toBe(isChange);
    expect(slots.isInSyncSince(0 as Slot, 1_000)).toBe(true);
  });

  test("marks a newly gained slot as warming until it is settled", () => {
    const slots = new SlotStates();

    const gained = slots.adopt(ringOf("a", "b", "c"), SELF, false);

    expect(gained).toHaveLength(16_384);
    expect(slots.isInSync(3 as Slot)).toBe(false);
    expect(slots.isCopySource(3 as Slot)).toBe(false);
    slots.settle(3 as Slot, 0);
    expect(slots.isInSync(3 as Slot)).toBe(true);
    expect(slots.warmingCount).toBe(16_383);
  });

  test("stays a copy source for a lost slot until its release, if it was in sync", () => {
    const three = ringOf("a", "b", "c");
    const six = ringOf("a", "b", "c", "d", "e", "f");
    const seven = ringOf("a", "b", "c", "d", "e", "f", "g");
    const slots = new SlotStates();
    slots.adopt(three, SELF, true);
    const lost = slotWith(six, seven, SELF, false, false);
    const kept = slotWith(three, six, SELF, true, true);

    slots.adopt(six, SELF, false);

    expect(slots.isInSync(lost)).toBe(false);
    expect(slots.isCopySource(lost)).toBe(true);
    expect(slots.isInSync(kept)).toBe(true);
    expect(slots.lostCount).toBe(16_384 - replicaSlots(six, SELF).length);
    slots.adopt(seven, SELF, false);
    expect(slots.isCopySource(lost)).toBe(true);
    slots.releaseFormer(lost);
    expect(slots.isCopySource(lost)).toBe(false);
  });

  test("isCopySource is false for a slot that was gained and lost before it was in sync", () => {
    const [three, six] = [ringOf("a", "b", "c"), ringOf("a", "b", "c", "d", "e", "f")];
    const slots = new SlotStates();
    slots.adopt(three, SELF, false, true);

    slots.adopt(six, SELF, false, true);

    expect(slots.isCopySource(slotWith(three, six, SELF, true, false))).toBe(false);
    expect(slots.lostCount).toBe(0);
  });

  test("keeps a slot that needs repair in sync, but does not serve it alone", () => {
    const slots = new SlotStates();
    slots.adopt(ringOf("a"), SELF, true);

    slots.flagForRepair(5 as Slot);

    expect(slots.isInSync(5 as Slot)).toBe(true);
    expect(slots.canServeAlone(5 as Slot)).toBe(false);
    expect(slots.repairCount).toBe(1);
    slots.compare(5 as Slot);
    slots.settle(5 as Slot, 0);
    expect(slots.canServeAlone(5 as Slot)).toBe(true);
    expect(slots.repairCount).toBe(0);
  });

  test("keeps a slot flagged for repair when it is flagged again during the comparison", () => {
    const slots = new SlotStates();
    slots.adopt(ringOf("a"), SELF, true);
    slots.flagForRepair(5 as Slot);
    slots.compare(5 as Slot);

    slots.flagForRepair(5 as Slot);
    slots.settle(5 as Slot, 0);

    expect(slots.canServeAlone(5 as Slot)).toBe(false);
    expect(slots.repairCount).toBe(1);
  });

  test("marks a slot in sync but does not serve it alone when it was flagged during its copy", () => {
    const slots = new SlotStates();
    slots.adopt(ringOf("a", "b", "c"), SELF, false);

    slots.flagForRepair(5 as Slot);
    slots.settle(5 as Slot, 0);

    expect(slots.isInSync(5 as Slot)).toBe(true);
    expect(slots.canServeAlone(5 as Slot)).toBe(false);
  });

  test("ignores a request to repair a slot that this node does not store", () => {
    const slots = new SlotStates();

    slots.flagForRepair(5 as Slot);

    expect(slots.repairCount).toBe(0);
  });
});
