// Tests the invariants of intermediate rings (`ring-steps.ts`) on generated changes.

import fc from "fast-check";
import { beforeAll, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { allSlots, type MemberId } from "../../../../src/base/ids.ts";
import { TRANSIT_ROLES, type Transit } from "../../../../src/core/messages/transit.ts";
import { Ring, type RingMember, ringParameters } from "../../../../src/core/ring/ring.ts";
import { endMembersOf, spareOf } from "../../../../src/core/ring/ring-steps.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { budget } from "../../../support/budget.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

type Role = Transit["role"] | undefined;

function membersAt(step: number, roles: readonly Role[], zones: number): readonly RingMember[] {
  return roles.map((role, index) => {
    const zone = `z${index % zones}`;
    const transit = role && { step, role, zone, weight: 1 };
    return { id: `n${index}` as MemberId, zone, weight: role === "moving" ? 2 : 1, transit };
  });
}

/** The first ring of a change, its steps, and the last ring. */
function ringsOf(roles: readonly Role[], { replicas, zones }: { replicas: number; zones: number }): Ring[] {
  const build = (step: number, known?: Ring) =>
    Ring.build(membersAt(step, roles, zones), ringParameters(replicas), hashes, [known]);
  const steps = [build(1)];
  const { first, last } = steps[0]!.ends!;
  while (!steps.at(-1)!.keepsQuorumsIn(last)) steps.push(build(steps.length + 1, steps[0]));
  return [first, ...steps, last];
}

/** Each distinct sequence of a slot's replicas through the rings. */
function pathsThrough(rings: readonly Ring[]): (readonly MemberId[])[][] {
  const paths = allSlots().map((slot) => rings.map((ring) => ring.preferenceList(slot)));
  return [...new Map(paths.map((path) => [`${path[0]} ${path.at(-1)}`, path])).values()];
}

test("every step keeps a quorum, adds only final replicas, returns none, and keeps zones apart", () => {
  const roles = fc.array(fc.constantFrom<Role>(undefined, ...TRANSIT_ROLES), {
    minLength: 3,
    maxLength: 12,
    size: "max",
  });
  const changes = fc.record({
    roles,
    replicas: fc.integer({ min: 3, max: 7 }),
    zones: fc.constantFrom(1, 3, 5),
  });

  fc.assert(
    fc.property(changes, ({ roles, replicas, zones }) => {
      const members = membersAt(1, roles, zones);
      fc.pre(roles.some(Boolean) && endMembersOf(members, Math.min(replicas, roles.length)) !== undefined);
      const rings = ringsOf(roles, { replicas, zones });
      const { copies } = rings[1]!;
      const isApart = (list: readonly MemberId[]) =>
        new Set(list.map((id) => members.find((each) => each.id === id)!.zone)).size === copies;

      const faulty = pathsThrough(rings).find((path) =>
        path.slice(1).some((list, index) => {
          const gained = list.filter((id) => !path[index]!.includes(id));
          return (
            new Set(list).size !== rings[index + 1]!.copies ||
            2 * gained.length >= list.length ||
            gained.some((id) => !path.at(-1)!.includes(id) || path[0]!.includes(id)) ||
            (isApart(path[0]!) && isApart(path.at(-1)!) && !isApart(list))
          );
        }),
      );

      expect(faulty).toBeUndefined();
      expect(rings.length - 2).toBeLessThanOrEqual(Math.ceil(copies / spareOf(copies)));
    }),
    { numRuns: budget(60) },
  );
});

test("a replacement of all nodes takes three steps, and changes each slot's owner in the last", () => {
  const roles = ["leaving", "leaving", "leaving", "entering", "entering", "entering"] as const;

  const paths = pathsThrough(ringsOf(roles, { replicas: 3, zones: 1 }));

  for (const path of paths)
    expect(path.map(([owner]) => owner === path[0]![0])).toEqual([true, true, true, false]);
});

test("the first step takes every slot from a dead member", () => {
  const roles = ["dead", "leaving", "leaving", undefined, "entering", "entering", "entering"] as const;

  const [first, step] = ringsOf(roles, { replicas: 3, zones: 1 });

  expect(first!.slotsReplicatedBy("n0" as MemberId)).toBeGreaterThan(0);
  expect(step!.slotsReplicatedBy("n0" as MemberId)).toBe(0);
});

test("Ring.build reuses the ends of a known step, and gives each step its own ID", () => {
  const rings = ringsOf(["leaving", "leaving", "leaving", "entering", "entering", "entering"], {
    replicas: 3,
    zones: 1,
  });
  const last = rings.at(-1)!;

  expect(rings[2]!.ends!.first).toBe(rings[0]);
  expect(Ring.build(last.members, last.parameters, hashes, [rings[2]])).toBe(last);
  expect(new Set(rings.map(({ id }) => id)).size).toBe(4);
});
