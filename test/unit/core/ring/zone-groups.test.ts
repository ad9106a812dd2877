import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { type GroupedMember, groupZones } from "../../../../src/core/ring/zone-groups.ts";
import { computeZoneRule, weighZones } from "../../../../src/core/shared/zone-placement-rule.ts";

/** One letter is one member's zone. Members beyond `current` are joining. */
function grouped(zones: string, current = "", replicas = 3): string {
  const members = [...zones].map((zone, index) => ({ zone, weight: 1, placementZone: current[index] }));
  return [...zones].map(groupZones(members, replicas)).join("");
}

const anyZone = fc.constantFrom(..."aaabbbccdefgh", "");
const layouts = fc.array(
  fc.record({
    zone: anyZone,
    weight: fc.constantFrom(1, 1, 1, 2, 4, 16),
    placementZone: fc.option(anyZone, { nil: undefined, freq: 2 }),
  }),
  { minLength: 6, maxLength: 40, size: "max" },
);

function forLayouts(check: (members: readonly GroupedMember[], replicas: number) => void): void {
  fc.assert(fc.property(layouts, fc.constantFrom(3, 5), check), { seed: 1, numRuns: 500 });
}

function zonesOf(members: readonly GroupedMember[], replicas: number): readonly string[] {
  return members.map(({ zone }) => zone).map(groupZones(members, replicas));
}

describe("groupZones", () => {
  test.each([
    ["merges a small fourth zone", "aaabbbcccd", "aaabbbccc", "aaabbbcccc"],
    ["separates that zone when it has grown", "aaabbbcccdd", "aaabbbcccc", "aaabbbcccdd"],
    ["keeps a group when another zone becomes the lightest", "aaabbbcccdc", "aaabbbcccc", "aaabbbccccc"],
    ["merges two small zones with each other", "aaaabbbbcd", "", "aaaabbbbcc"],
    ["makes one group when one zone dominates", "aaaaab", "aaaaa", "aaaaaa"],
    ["keeps one group between the two limits", "aaaabb", "aaaaa", "aaaaaa"],
    ["keeps two groups between the two limits", "aaabba", "aaabb", "aaabba"],
    ["separates two zones of similar size", "aaabb", "aaaa", "aaabb"],
    ["leaves zones alone when no grouping separates them", "aaabbbc", "", "aaabbbc"],
    ["leaves zones alone when every member holds every key", "aab", "aa", "aab"],
  ])("%s", (_title, zones, current, expected) => {
    expect(grouped(zones, current)).toBe(expected);
  });

  test("keeps two replicas apart even when one zone dominates", () => {
    expect(grouped("aaaaab", "", 2)).toBe("aaaaab");
  });

  test("leaves zones alone when the placement function separates them (G2)", () => {
    forLayouts((members, replicas) => {
      if (computeZoneRule(members, replicas) !== "distinct") return;
      expect(zonesOf(members, replicas)).toEqual(members.map(({ zone }) => zone));
    });
  });

  test("separates all replicas when no zone outweighs one copy (G3)", () => {
    forLayouts((members, replicas) => {
      const total = members.reduce((sum, { weight }) => sum + weight, 0);
      fc.pre(weighZones(members)[0]!.weight * replicas <= total);
      const zones = zonesOf(members, replicas);
      const placed = members.map(({ weight }, index) => ({ weight, zone: zones[index]! }));
      expect(computeZoneRule(placed, replicas)).toBe("distinct");
    });
  });

  test("changes nothing when the ring is already grouped (G4)", () => {
    forLayouts((members, replicas) => {
      const zones = zonesOf(members, replicas);
      const placed = members.map((member, index) => ({ ...member, placementZone: zones[index] }));
      expect(zonesOf(placed, replicas)).toEqual(zones);
    });
  });

  test("returns the same groups for members in any order", () => {
    forLayouts((members, replicas) => {
      expect(zonesOf(members.toReversed(), replicas).toReversed()).toEqual(zonesOf(members, replicas));
    });
  });
});
