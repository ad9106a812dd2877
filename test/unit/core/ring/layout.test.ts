// Checks the capacity and tolerance of generated layouts by filling and failing them slot by slot.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { allSlots, SLOT_COUNT } from "../../../../src/base/ids.ts";
import {
  type LayoutMember,
  layoutOf,
  lostCapacity,
  lostTolerance,
  plannedRingOf,
} from "../../../../src/core/ring/layout.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { MIB, zonedMembers } from "./members.ts";

const hashes = await loadHashes();

function ringOf(members: readonly LayoutMember[]): Ring {
  return plannedRingOf(Ring.build(members, ringParameters(3), hashes), members, hashes);
}

function costOfLast(members: readonly LayoutMember[]): readonly (string | undefined)[] {
  const from = ringOf(members.slice(0, -1));
  const change = {
    before: layoutOf(from, members.slice(0, -1)),
    after: layoutOf(plannedRingOf(from, members, hashes), members),
  };
  return [lostTolerance(change), lostCapacity(change)];
}

const GENERATED = fc
  .sample(
    fc.array(
      fc.record({
        zone: fc.constantFrom(..."aaabbccde"),
        weight: fc.constantFrom(1, 1, 2, 5),
        memoryBytes: fc.constantFrom(8 * MIB, 64 * MIB, 100 * MIB),
      }),
      { minLength: 3, maxLength: 12 },
    ),
    { seed: 1, numRuns: 40 },
  )
  .map((drawn) => {
    const members = zonedMembers("a".repeat(drawn.length), (index) => drawn[index]!);
    const ring = ringOf(members);
    return {
      members,
      lists: allSlots().map((slot) => ring.preferenceList(slot)),
      ...layoutOf(ring, members),
    };
  });

describe("layoutOf", () => {
  test("returns the size at which the first member is full, for generated layouts", () => {
    for (const { members, lists, capacity } of GENERATED) {
      const used = members.map(
        ({ id }) => (lists.filter((list) => list.includes(id)).length * capacity!.bytes) / SLOT_COUNT,
      );
      const fills = members.map(({ memoryBytes }, index) => used[index]! / memoryBytes!);
      const memory = members.reduce((sum, { memoryBytes }) => sum + memoryBytes!, 0);

      expect(Math.max(...fills)).toBeCloseTo(1, 5);
      expect(fills[members.findIndex(({ id }) => id === capacity!.limitedBy)]).toBeCloseTo(1, 5);
      expect(capacity!.memoryShare).toBeCloseTo(used.reduce((sum, bytes) => sum + bytes) / memory, 5);
    }
  });

  test("tolerates a zone exactly when quorums and half of the members outlive each zone", () => {
    for (const { members, lists, tolerates } of GENERATED) {
      const survives = members.every(({ zone }) => {
        const left = members.filter((member) => member.zone !== zone).map(({ id }) => id);
        const hasQuorums = [...new Set(lists)].every(
          (list) => list.filter((id) => left.includes(id)).length >= 2,
        );
        return hasQuorums && 2 * left.length >= members.length;
      });

      expect(tolerates).toBe(survives ? "zone" : "machine");
    }
    expect(new Set(GENERATED.map(({ tolerates }) => tolerates)).size).toBe(2);
  });
});

describe("lostTolerance and lostCapacity", () => {
  test.each(["abcabcabcd", "aaaaab", "aaaabbbbccccd", "abca"])(
    "report nothing when the last of %s joins",
    (zones) => {
      expect(costOfLast(zonedMembers(zones))).toEqual([undefined, undefined]);
    },
  );

  test("report a join that ends the separation of zones", () => {
    expect(costOfLast(zonedMembers("aaabbcb"))).toEqual([
      expect.stringMatching(/failure of a zone/),
      undefined,
    ]);
  });

  test("report the join of a node with little memory", () => {
    const members = zonedMembers("aaaa", (index) => (index === 3 ? { memoryBytes: 8 * MIB } : {}));

    expect(costOfLast(members)).toEqual([undefined, expect.stringMatching(/from 64.* to 10.*limited by n3/)]);
  });
});
