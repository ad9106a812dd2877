import { describe, expect, test } from "vitest";
import type { Finding } from "../../../../src/cli/doctor/finding.ts";
import { checkLayout } from "../../../../src/cli/doctor/layout-checks.ts";
import type { LayoutMember } from "../../../../src/core/ring/layout.ts";
import { groupZones } from "../../../../src/core/ring/zone-groups.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";
import { MIB, zonedMembers } from "../../core/ring/members.ts";

const hashes = await loadHashes();

function check(members: readonly LayoutMember[]): readonly Finding[] {
  const groupOf = groupZones(members, 3);
  return checkLayout(
    members.map((member) => ({ ...member, placementZone: groupOf(member.zone) })),
    3,
    hashes,
  );
}

describe("checkLayout", () => {
  test.each(["a", "aaaaa", "abc", "abcabcabc", "abcabcabcd", "aaaaab"])(
    "finds nothing in the zones %s",
    (zones) => {
      expect(check(zonedMembers(zones))).toEqual([]);
    },
  );

  test.each([
    ["aaabbbc", /separation was given up for balance/, /2 in c$/],
    ["aaabbc", /n5 limits.*balance was given up for the separation/, /2 in c, 1 in b/],
    ["aaabc", /a has 3 of the 5 nodes/, /more than 3 nodes/],
  ])("says what the zones %s give up and what to add", (zones, what, cure) => {
    expect(check(zonedMembers(zones))[0]).toMatchObject({
      what: expect.stringMatching(what),
      cure: expect.stringMatching(cure),
    });
  });

  test.each<[string, string, Partial<LayoutMember>]>([
    ["little memory", "aaaa", { memoryBytes: 8 * MIB }],
    ["little memory and its own zone", "abcd", { memoryBytes: 8 * MIB }],
    ["half the memory in a shared zone", "abcabc", { memoryBytes: 32 * MIB }],
    ["too much weight", "aaaaaa", { weight: 2 }],
  ])("gives weights that end the finding for a node with %s", (_title, zones, first) => {
    const members = zonedMembers(zones, (index) => (index === 0 ? first : {}));

    const [{ what, commands = [] }] = check(members) as [Finding];

    expect(what).toMatch(/^n0 limits the capacity/);
    const weights = new Map(
      commands.map((line) => line.split(" ")).map((words) => [words[3], Number(words[5])]),
    );
    expect(check(members.map((each) => ({ ...each, weight: weights.get(each.id) ?? each.weight })))).toEqual(
      [],
    );
  });

  test("suggests memory, not weights, when every member holds every key", { skip: IS_QUICK_TIER }, () => {
    const members = zonedMembers("abc", (index) => (index === 0 ? { memoryBytes: 8 * MIB } : {}));

    expect(check(members)).toMatchObject([{ cure: "give n0 more --memory" }]);
  });
});
