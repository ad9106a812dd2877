// Tests how evenly the ring spreads slots and how few of them move, against fixed bounds. Each
// ring must meet a bound by itself, unless the bound is on an average.

import { describe, expect, test } from "vitest";
import { SLOT_COUNT, type Slot } from "../../../../src/base/ids.ts";
import { Ring, type RingMember, ringParameters } from "../../../../src/core/ring/ring.ts";
import {
  idealMovedCopiesShare,
  idealMovedShare,
  movedCopiesShare,
  movedShare,
} from "../../../../src/core/ring/ring-diff.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { member, NAMINGS } from "./members.ts";

const hashes = await loadHashes();
const build = (members: readonly RingMember[]) => Ring.build(members, ringParameters(3), hashes);
const named = (count: number, naming: (index: number) => string) =>
  Array.from({ length: count }, (_, index) => member(naming(index)));
const mean = (values: readonly number[]) => values.reduce((sum, value) => sum + value, 0) / values.length;
const SIZES = [3, 5, 10, 20, 50];

describe.each(SIZES)("A ring of %d equal members", (count) => {
  const rings = NAMINGS.map((naming) => build(named(count, naming)));
  const joined = NAMINGS.map((naming) => build(named(count + 1, naming)));

  test("gives no member more than 1.05 times the mean of primaries", () => {
    for (const ring of rings) {
      const peak = Math.max(...ring.members.map(({ id }) => ring.slotsOwnedBy(id)));
      expect(peak / (SLOT_COUNT / count)).toBeLessThanOrEqual(1.05);
    }
  });

  test("gives no member more than 1.06 times the mean of copies", () => {
    for (const ring of rings) {
      const peak = Math.max(...ring.members.map(({ id }) => ring.slotsReplicatedBy(id)));
      expect(peak / ((3 * SLOT_COUNT) / count)).toBeLessThanOrEqual(1.06);
    }
  });

  test("moves at most 1.1 times the ideal when a member joins", () => {
    const excess = rings.map((ring, index) => movedShare(ring, joined[index]!) * (count + 1));

    expect(mean(excess)).toBeLessThanOrEqual(1.1);
    // With 50 members, each owns only some 320 slots, and random variation is several percent of that. So the
    // bound of 1.1 applies only to the average there.
    expect(Math.max(...excess)).toBeLessThanOrEqual(count < 50 ? 1.1 : 1.15);
  });

  test("copies at most 1.15 times the ideal when a member joins", () => {
    const excess = rings.map((ring, index) => movedCopiesShare(ring, joined[index]!) * (count + 1));

    expect(Math.max(...excess)).toBeLessThanOrEqual(1.15);
  });

  test("moves the same slots when the joined member leaves again", () => {
    for (const [index, ring] of rings.entries()) {
      expect(movedShare(joined[index]!, ring)).toBe(movedShare(ring, joined[index]!));
      expect(idealMovedShare(joined[index]!, ring)).toBeCloseTo(1 / (count + 1), 12);
    }
  });

  test("moves at most 1.1 times the ideal when any one member leaves", () => {
    const all = named(count, NAMINGS[0]!);
    const ring = rings[0]!;
    const excess = [0, Math.floor(count / 2), count - 1].map((gone) => {
      const without = build(all.filter((_, index) => index !== gone));
      return movedShare(ring, without) / idealMovedShare(ring, without);
    });

    expect(mean(excess)).toBeLessThanOrEqual(1.1);
  });

  // A new member that takes several consecutive slots can displace more than one replica of a slot.
  // Occasionally the old and new replicas have no member in common. So the data for a new ring must be copied
  // from the replicas of the old ring.
  test("keeps two old replicas of nearly every slot when a member joins", () => {
    const kept = [0, 0, 0, 0];
    for (const [index, ring] of rings.entries()) {
      for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++) {
        const old = ring.preferenceList(slot as Slot);
        kept[joined[index]!.preferenceList(slot as Slot).filter((id) => old.includes(id)).length]! += 1;
      }
    }

    const slots = rings.length * SLOT_COUNT;
    expect(kept[0]! / slots).toBeLessThan(0.001);
    expect((kept[2]! + kept[3]!) / slots).toBeGreaterThan(0.96);
  });
});

describe("A ring of unequal members", () => {
  const patterns = [
    [1, 1, 1, 2, 2, 2],
    [1, 1, 1, 1, 2],
    [3, 5, 7, 2, 4, 6, 3, 3],
    [1, 1, 1, 2, 2, 4, 1, 1, 1, 2, 2, 4],
    [10, 10, 10, 20, 20],
  ];

  test.each(patterns.map((weights) => [weights]))("follows the weights %j closely", (weights) => {
    const ratios = NAMINGS.flatMap((naming) => {
      const ring = build(weights.map((weight, index) => member(naming(index), weight)));
      return ring.members.map(({ id }) => ring.slotsOwnedBy(id) / (SLOT_COUNT * ring.idealShare(id)));
    });

    // A cap keeps a member from owning too many slots. Owning too few is harmless and rare, so it has no cap.
    expect(Math.max(...ratios)).toBeLessThanOrEqual(1.05);
    expect(ratios.filter((ratio) => ratio >= 0.95).length / ratios.length).toBeGreaterThan(0.95);
    expect(Math.min(...ratios)).toBeGreaterThan(0.92);
  });

  test("gives each member an ideal share proportional to its weight", () => {
    const ring = build([1, 1, 1, 1, 2].map((weight, index) => member(`node-${index}`, weight)));

    for (const { id, weight } of ring.members) expect(ring.idealShare(id)).toBeCloseTo(weight / 6, 12);
  });

  test("limits a member to one copy of everything when its weight asks for more", () => {
    const ring = build([member("giant", 64), ...named(5, NAMINGS[0]!)]);
    const giant = ring.members.find(({ weight }) => weight === 64)!.id;

    expect(ring.idealShare(giant)).toBeCloseTo(1 / 3, 12);
    expect(ring.slotsOwnedBy(giant) / SLOT_COUNT).toBeLessThanOrEqual(1.05 / 3);
  });

  test("moves few slots beyond the joining member's share when weights differ", () => {
    const weights = [3, 5, 7, 2, 4, 6, 3, 3];
    const before = weights.map((weight, index) => member(`m${index}`, weight));
    const ring = build(before);
    const after = build([...before, member("new", 4)]);

    expect(movedShare(ring, after) / idealMovedShare(ring, after)).toBeLessThanOrEqual(1.1);
    expect(movedCopiesShare(ring, after) / idealMovedCopiesShare(ring, after)).toBeLessThanOrEqual(1.3);
  });
});

describe("A ring of three equal zones", () => {
  test.each([6, 9, 30])("spreads the copies of %d members within 1.15 times the mean", (count) => {
    const ring = build(Array.from({ length: count }, (_, index) => member(`n${index}`, 1, `z${index % 3}`)));

    const peak = Math.max(...ring.members.map(({ id }) => ring.slotsReplicatedBy(id)));
    expect(ring.zoneRule).toBe("distinct");
    expect(peak / ((3 * SLOT_COUNT) / count)).toBeLessThanOrEqual(1.15);
  });

  test("gives the only member of a small zone under 1.5 times the mean of copies", () => {
    const zones = ["a", "a", "a", "a", "b", "b", "b", "b", "c"];
    const ring = build(zones.map((zone, index) => member(`n${index}`, 1, zone)));

    const lone = ring.members.find(({ zone }) => zone === "c")!.id;
    expect(ring.zoneRule).toBe("preferred");
    expect(ring.slotsReplicatedBy(lone) / ((3 * SLOT_COUNT) / 9)).toBeLessThan(1.5);
  });
});
