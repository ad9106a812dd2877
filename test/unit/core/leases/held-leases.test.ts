import { beforeAll, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { HeldLeases } from "../../../../src/core/leases/held-leases.ts";
import type { LeasePong } from "../../../../src/core/messages/read-leases.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, makeFixture, SELF } from "../fixture.ts";

const [B, C] = ["b", "c"] as [MemberId, MemberId];

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

/** Node a, to which the others have granted leases that it asked for at the time 0. */
function holding(members = ["a", "b", "c"]) {
  const { view, slots, ring, usable } = makeFixture(hashes, members);
  const refusing = new Set<MemberId>();
  const leases = new HeldLeases({
    ...{ view, slots, generationOf: () => 1 },
    isRefusing: (member) => refusing.has(member),
  });
  const grant = (from: string, sentMs: number, over: Partial<LeasePong> = {}, arrivedMs = sentMs): void => {
    const pong = {
      kind: "leasePong",
      sentMs,
      monoMs: 0,
      wallMs: 0,
      generation: 1,
      isSameRing: true,
    } as const;
    leases.granted(from as MemberId, { ...pong, refusing: [], ...over }, at(arrivedMs));
  };
  const refuse = (member: MemberId, ms: number): void => {
    refusing.add(member);
    leases.refused(member, at(ms));
  };
  for (const member of members.slice(1)) grant(member, 0);
  const slot = ring.ownedSlots(SELF)[0]!;
  return {
    leases,
    view,
    slots,
    usable,
    slot,
    grant,
    refuse,
    isHeld: (ms: number) => leases.isHeld(slot, at(ms)),
  };
}

test("isHeld is false once the lease of one replica has run out", () => {
  const { grant, isHeld } = holding();

  grant(B, 250);

  expect([isHeld(390), isHeld(400)]).toEqual([true, false]);
});

test("isHeld counts a lease from its request when the grant arrives late", () => {
  const { grant, isHeld } = holding();

  for (const member of [B, C]) grant(member, 250, {}, 700);

  expect(isHeld(700)).toBe(false);
});

test("isHeld ignores the grant of a member whose restart is not yet known", () => {
  const { grant, isHeld } = holding();

  grant(B, 500);
  grant(C, 500, { generation: 2 });

  expect(isHeld(500)).toBe(false);
});

test("isHeld needs no lease from a member once another has confirmed its refusal", () => {
  const { grant, refuse, isHeld, slots } = holding();
  refuse(C, 100);

  grant(B, 500);
  expect(isHeld(500)).toBe(false);
  grant(B, 510, { refusing: [C] });

  expect([isHeld(510), slots.repairCount]).toEqual([true, 0]);
});

test("granted flags the shared slots when a member has ended after its lease had run out", () => {
  const { grant, refuse, slots, slot } = holding();
  refuse(C, 450);

  grant(B, 500, { refusing: [C] });

  expect(slots.needsRepair(slot)).toBe(true);
});

test("isHeld is false for the last survivor of three", () => {
  const { grant, refuse, isHeld } = holding();
  for (const member of [B, C]) refuse(member, 100);

  grant("d", 110, { refusing: [B, C] });

  expect(isHeld(400)).toBe(false);
});

test("isHeld is false when both other replicas have just restarted", () => {
  const { view, isHeld } = holding();

  view.mayBeClearedElsewhere = () => true;

  expect(isHeld(0)).toBe(false);
});

test("isHeld is true without a lease in a ring of two", () => {
  expect(holding(["a", "b"]).isHeld(10_000)).toBe(true);
});

test.each([
  { ends: "it grants one under the new ring", isGranting: true },
  { ends: "its slots are flagged", isGranting: false },
])("isHeld needs the lease of a former replica until $ends", ({ isGranting }) => {
  const { leases, slots, usable, grant, isHeld } = holding();
  const ringOf = (ids: readonly string[]) =>
    Ring.build(
      ids.map((id) => ({ id: id as MemberId, weight: 1, zone: "" })),
      ringParameters(3),
      hashes,
    );
  slots.adoptedMs = 400;
  leases.ringChanged(ringOf(["a", "b", "c"]), ringOf(["a", "b", "c", "d"]));
  for (const member of [B, C]) grant(member, 500);
  expect(isHeld(500)).toBe(false);

  if (isGranting) grant("d", 401);
  usable.delete("d");
  leases.review(at(850));

  expect([isHeld(850), slots.repairCount === 0]).toEqual([true, isGranting]);
});

test("ageMs is the age of the oldest lease", () => {
  const { leases, grant } = holding();

  grant(B, 900);
  grant(C, 300);

  expect(leases.ageMs(at(1_000))).toBe(700);
});
