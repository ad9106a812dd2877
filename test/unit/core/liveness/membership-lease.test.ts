import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { MembershipLease } from "../../../../src/core/liveness/membership-lease.ts";

const LEASE_MS = 5_000;

function at(monoMs: number) {
  return { monoMs, wallMs: 1_800_000_000_000 + monoMs };
}

/**
 * Returns the membership lease of node `a` in a ring of `members` nodes. `answered` has one element for each
 * of the first peers: the send time of the latest heartbeat that this peer answered.
 */
function makeLease(members: number, answered: readonly number[]) {
  const ring = Array.from({ length: members }, (_, index) => String.fromCharCode(97 + index) as MemberId);
  const times = new Map(answered.map((ms, index) => [ring[index + 1]!, ms]));
  const parts = {
    self: "a" as MemberId,
    leaseMs: LEASE_MS,
    ringMemberIds: () => ring,
    answeredMs: (member: MemberId) => times.get(member) ?? Number.NEGATIVE_INFINITY,
  };
  return { lease: new MembershipLease(parts), ring, times };
}

describe("MembershipLease", () => {
  test.each([
    { members: 1, others: 0 },
    { members: 2, others: 0 },
    { members: 3, others: 1 },
    { members: 4, others: 1 },
    { members: 5, others: 2 },
    { members: 6, others: 2 },
    { members: 7, others: 3 },
  ])(
    "is held in a ring of $members only when at least $others peers have answered",
    ({ members, others }) => {
      const answers = Array.from({ length: others }, () => 1_000);

      expect(makeLease(members, answers).lease.isHeld(at(1_001))).toBe(true);
      if (others > 0) expect(makeLease(members, answers.slice(1)).lease.isHeld(at(1_001))).toBe(false);
    },
  );

  test("expires one lease period after the last heartbeat that half of the ring answered", () => {
    const { lease } = makeLease(5, [9_000, 8_000, 2_000]);

    expect(lease.isHeld(at(9_000))).toBe(true);
    expect(lease.isHeld(at(12_999))).toBe(true);
    expect(lease.isHeld(at(13_000))).toBe(false);
  });

  test("is renewed by answers, even after it has expired", () => {
    const { lease, times, ring } = makeLease(3, [1_000]);
    expect(lease.isHeld(at(1_500))).toBe(true);

    times.set(ring[1]!, 5_900);
    expect(lease.isHeld(at(6_100))).toBe(true);
    expect(lease.isHeld(at(10_900))).toBe(false);
    times.set(ring[2]!, 11_000);

    expect(lease.isHeld(at(11_001))).toBe(true);
  });

  test("is not held without a ring, or outside the ring before a member has answered", () => {
    const { lease, ring } = makeLease(2, []);
    ring[0] = "z" as MemberId;

    expect(makeLease(0, []).lease.isHeld(at(0))).toBe(false);
    expect(lease.isHeld(at(0))).toBe(false);
  });
});
