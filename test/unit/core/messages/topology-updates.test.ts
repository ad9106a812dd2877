import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { MemberId, RingId } from "../../../../src/base/ids.ts";
import type { Topology, TopologyMember } from "../../../../src/core/messages/replies.ts";
import { updateOf, withUpdate } from "../../../../src/core/messages/topology-updates.ts";

function topologyOf(members: readonly TopologyMember[], ringId = "ring"): Topology {
  const modes = { defaultWrite: "quorum", defaultRead: "one" } as const;
  return { kind: "topology", ringId: ringId as RingId, replicas: 3, ...modes, valueBytesMax: 1, members };
}

const member = (id: string, more: Partial<TopologyMember> = {}): TopologyMember => ({
  id: id as MemberId,
  address: `${id}:1`,
  zone: "",
  weight: 1,
  liveness: "alive",
  ringState: "active",
  ...more,
});

const TEN = Array.from({ length: 10 }, (_, index) => member(`n${index}`));

const members = fc.uniqueArray(
  fc.record({
    id: fc.constantFrom(..."abcdefgh").map((id) => id as MemberId),
    address: fc.constantFrom("x:1", "y:1"),
    zone: fc.constantFrom("", "z"),
    weight: fc.constantFrom(1, 2),
    liveness: fc.constantFrom("alive", "suspect", "dead"),
    ringState: fc.constantFrom("active", "warming"),
  }),
  { selector: ({ id }) => id },
);

const byId = (list: readonly TopologyMember[]) => new Map(list.map((each) => [each.id, each]));

describe("updateOf", () => {
  test("returns undefined for an unchanged topology", () => {
    expect(updateOf(topologyOf(TEN), topologyOf(TEN.map((each) => ({ ...each }))))).toBeUndefined();
  });

  test("lists only the new member after a join", () => {
    const joined = member("n10", { ringState: "warming" });

    expect(updateOf(topologyOf(TEN), topologyOf([...TEN, joined], "next"))).toEqual({
      kind: "topologyUpdate",
      ringId: "next",
      members: [joined],
      gone: [],
      suspect: [],
      dead: [],
    });
  });

  test("lists all suspect and dead members after any change", () => {
    const before = [member("a", { liveness: "dead" }), ...TEN];
    const after = [...before.slice(0, -1), member("n9", { liveness: "suspect" })];

    expect(updateOf(topologyOf(before), topologyOf(after))).toMatchObject({
      members: [],
      suspect: ["n9"],
      dead: ["a"],
    });
  });

  test("returns the whole topology when most members are new, or there was no ring", () => {
    const half = topologyOf(TEN.slice(0, 3));
    const whole = topologyOf(TEN, "next");

    expect(updateOf(half, whole)).toBe(whole);
    expect(updateOf(topologyOf([], ""), whole)).toBe(whole);
  });

  test("returns an update from which withUpdate reproduces any new member list", () => {
    fc.assert(
      fc.property(members, members, (before, after) => {
        const update = updateOf(topologyOf(before, "1"), topologyOf(after, "2"));
        const result =
          update?.kind === "topologyUpdate" ? withUpdate(before, update) : (update?.members ?? before);

        expect(byId(result)).toEqual(byId(after));
      }),
    );
  });
});

describe("withUpdate", () => {
  test("returns the same array when the update is already applied", () => {
    const update = updateOf(topologyOf(TEN.slice(1)), topologyOf(TEN, "next"));
    if (update?.kind !== "topologyUpdate") throw new Error("expected update");

    expect(withUpdate(TEN, update)).toBe(TEN);
  });

  test("forgets the unhealthy members that another node reported", () => {
    const doubted = [member("n0", { liveness: "suspect" }), ...TEN.slice(1)];
    const update = updateOf(topologyOf(TEN), topologyOf(TEN, "next"));
    if (update?.kind !== "topologyUpdate") throw new Error("expected update");

    expect(withUpdate(doubted, update)).toEqual(TEN);
  });
});
