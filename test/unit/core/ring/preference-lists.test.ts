// Tests replica selection (clockwise, in distinct zones) on small hand-made tables of slot owners.

import { describe, expect, test } from "vitest";
import { type MemberId, SLOT_COUNT } from "../../../../src/base/ids.ts";
import { computePreferenceLists } from "../../../../src/core/ring/preference-lists.ts";
import { computeZoneRule } from "../../../../src/core/shared/zone-placement-rule.ts";

const member = (zone: string, weight = 1) => ({ zone, weight });

/** Owners that repeat a pattern all around the ring. */
function repeated(pattern: readonly number[]): Uint16Array {
  return Uint16Array.from({ length: SLOT_COUNT }, (_, slot) => pattern[slot % pattern.length]!);
}

function replicasOf(slot: number, pattern: readonly number[], zones: string, copies = 3): number[] {
  const members = [...zones].map((zone, index) => ({ ...member(zone), id: `${index}` as MemberId }));
  const { distinct, indexes } = computePreferenceLists({ owners: repeated(pattern), members, copies });
  return distinct[indexes[slot]!]!.list.map(Number);
}

describe("computeZoneRule", () => {
  test.each([
    ["one zone and one copy", "aaaa", 1, "distinct"],
    ["one zone and two copies", "aaaa", 2, "preferred"],
    ["as many zones as copies", "abc", 3, "distinct"],
    ["fewer zones than copies", "aabb", 3, "preferred"],
    ["zones of 4, 4 and 2 members", "aaaabbbbcc", 3, "distinct"],
    ["a zone of half its fair share", "aabbc", 3, "distinct"],
    ["zones of 4, 4 and 1 members", "aaaabbbbc", 3, "preferred"],
    ["one small zone among many", "aaabbbcccdddee", 3, "distinct"],
    ["one tiny zone among many", "aaabbbcccddde", 3, "preferred"],
  ])("returns the rule for %s", (_, zones, copies, expected) => {
    const members = [...zones].map((zone) => member(zone));

    expect(computeZoneRule(members, copies)).toBe(expected);
  });

  test("compares zones by weight, not by member count", () => {
    expect(computeZoneRule([member("a", 8), member("b", 8), member("c", 1)], 3)).toBe("preferred");
    expect(computeZoneRule([member("a"), member("a"), member("a"), member("b", 3), member("c", 2)], 3)).toBe(
      "distinct",
    );
  });
});

describe("computePreferenceLists", () => {
  test("takes the next owners clockwise, each once, when there is one zone", () => {
    expect(replicasOf(0, [0, 0, 1, 0, 1, 2, 3, 0], "zzzz")).toEqual([0, 1, 2]);
    expect(replicasOf(6, [0, 0, 1, 0, 1, 2, 3, 0], "zzzz")).toEqual([3, 0, 1]);
  });

  test("wraps around to slot 0 after the last slot", () => {
    expect(replicasOf(SLOT_COUNT - 1, [0, 1, 2, 3], "zzzz")).toEqual([3, 0, 1]);
  });

  test("skips zones already used when zones must be distinct", () => {
    expect(replicasOf(0, [0, 1, 2, 3, 4, 5], "aabbcc")).toEqual([0, 2, 4]);
    expect(replicasOf(1, [0, 1, 2, 3, 4, 5], "aabbcc")).toEqual([1, 2, 4]);
  });

  test("takes the nearest other zone second, and then the next member, when zones are too few", () => {
    expect(replicasOf(0, [0, 1, 2, 3], "aaab")).toEqual([0, 3, 1]);
    expect(replicasOf(2, [0, 1, 2, 3], "aaab")).toEqual([2, 3, 0]);
  });

  test("lists only the owner when there is one replica, whatever the zones", () => {
    expect(replicasOf(0, [0, 1], "ab", 1)).toEqual([0]);
  });

  test("ignores a zone whose members own no slots", () => {
    expect(replicasOf(0, [0, 1, 2], "aaab")).toEqual([0, 1, 2]);
  });

  test("throws when fewer members own slots than there are copies", () => {
    expect(() => replicasOf(0, [0, 1], "zzzz")).toThrow("as many slot owners");
  });
});
