// Tests when the ring changes, and which members the change adds or removes.

import { describe, expect, test } from "vitest";
import type { MemberId, RingId } from "../../../../src/base/ids.ts";
import { initialRecord } from "../../../../src/core/membership/initial-member-records.ts";
import type { MemberRecord } from "../../../../src/core/messages/members.ts";
import { ON_PROBATION } from "../../../../src/core/rebalance/probation.ts";
import {
  arbiterOf,
  changesToEnact,
  ownNextState,
  planOf,
  type RingChangeView,
} from "../../../../src/core/rebalance/ring-change.ts";
import { formerMemberOf } from "../../../../src/core/shared/warm-start.ts";
import { parseHead } from "../../../../src/disk/snapshot-metadata.ts";

const NOW = "0000000000000001" as RingId;
const NEXT = "0000000000000002" as RingId;
const OTHER = "0000000000000003" as RingId;

/** Returns the record of a ring member that is in sync and has finished copying for the next ring. */
function member(id: string, over: Partial<MemberRecord> = {}): MemberRecord {
  return {
    id: id as MemberId,
    address: `${id}:1`,
    zone: "",
    weight: 1,
    placeSeq: 0,
    wanted: undefined,
    generation: 1,
    incarnation: 0,
    liveness: "alive",
    ringSeq: 1,
    ringState: "active",
    settledRingId: NOW,
    preparedRingId: NEXT,
    ...over,
  };
}

const WISH: Partial<MemberRecord> = { placeSeq: 2, wanted: { seq: 3, zone: "b", weight: 2 } };

function viewOf(
  self: string,
  records: readonly MemberRecord[],
  over: Partial<RingChangeView> = {},
): RingChangeView {
  const own = records.find(({ id }) => id === self)!;
  const plan = planOf(records, 3, NOW);
  const rest = { ringId: NOW, plan, plannedRingId: NEXT, isFilled: true, ringAgeMs: 0, outdated: [] };
  const others = { isReachable: () => true, isGone: () => false };
  return { self: own, records, ...rest, ...others, ...over };
}

const RING = [member("a"), member("b"), member("c")];
const JOINER = member("d", { ringState: "joining", settledRingId: "" });
const LEAVING = { ringState: "leaving" } as const;
const CONDEMNED = { ringState: "condemned", liveness: "dead" } as const;

describe("planOf", () => {
  const planned = (records: readonly MemberRecord[]) => {
    const plan = planOf(records, 3, NOW);
    return (
      plan && [
        plan.members.map(({ id }) => id).join(""),
        plan.changes.map(({ id, ringState }) => `${id} ${ringState}`).join(", "),
      ]
    );
  };

  test.each([
    ["no member joins or leaves", RING, undefined],
    [
      "one is condemned and one joins: at once",
      [...RING, member("d"), member("e", CONDEMNED), { ...JOINER, id: "f" as MemberId }],
      ["abcdf", "f warming, e evicted"],
    ],
    [
      "one is condemned and one joins while another fills its slots: the eviction alone",
      [
        ...RING,
        { ...JOINER, ringState: "warming" },
        member("e", CONDEMNED),
        { ...JOINER, id: "f" as MemberId },
      ],
      ["abcd", "e evicted"],
    ],
    [
      "one is condemned and one joins while a member fills slots that it gained: the eviction alone",
      [
        ...RING,
        member("d", { settledRingId: OTHER }),
        member("e", CONDEMNED),
        { ...JOINER, id: "f" as MemberId },
      ],
      ["abcd", "e evicted"],
    ],
    ["one joins", [...RING, JOINER], ["abcd", "d warming"]],
    ["one asks for another place", [...RING, member("d", WISH)], ["abcd", "d active"]],
    [
      "one asks for another place and one joins: at once",
      [...RING, member("d", WISH), { ...JOINER, id: "e" as MemberId }],
      ["abcde", "d active, e warming"],
    ],
    [
      "one asks for another place while another is dead: not now",
      [...RING, member("d", WISH), member("e", { liveness: "dead" })],
      undefined,
    ],
    [
      "one has got the place that it asked for",
      [...RING, member("d", { ...WISH, placeSeq: 3, zone: "b", weight: 2 })],
      undefined,
    ],
    [
      "one asks for the place that it has",
      [...RING, member("d", { ...WISH, zone: "b", weight: 2 })],
      undefined,
    ],
    [
      "several join: all of them",
      [...RING, { ...JOINER, id: "e" as MemberId }, JOINER],
      ["abcde", "d warming, e warming"],
    ],
    [
      "more join than are there: as many as there are, the lowest ids",
      [...RING, ...["g", "f", "e", "d"].map((id) => ({ ...JOINER, id: id as MemberId }))],
      ["abcdef", "d warming, e warming, f warming"],
    ],
    [
      "more join than are there, which are fewer than copies: all of them",
      [member("a"), { ...JOINER, id: "e" as MemberId }, JOINER],
      ["ade", "d warming, e warming"],
    ],
    ["one joins while another is dead", [member("a"), member("b", { liveness: "dead" }), JOINER], undefined],
    ["the one that joins is not alive", [...RING, { ...JOINER, liveness: "dead" as const }], undefined],
    ["two leave: one at a time", [member("a"), member("b", LEAVING), member("c", LEAVING)], ["ab", "c left"]],
    [
      "one leaves, one joins, one is condemned",
      [member("a"), member("b", LEAVING), member("c", CONDEMNED), JOINER],
      ["ad", "d warming, b left, c evicted"],
    ],
    [
      "a leaving member is dead: waits until it returns or is condemned",
      [member("a"), member("b", { ...LEAVING, liveness: "dead" })],
      undefined,
    ],
    ["the condemned one lives", [member("a"), member("b", { ringState: "condemned" })], undefined],
    [
      "all leave and one is dead: waits for it",
      [member("a", { ...LEAVING, liveness: "dead" }), member("b", LEAVING), member("c", LEAVING)],
      undefined,
    ],
    [
      "all live members leave: both stay, so that the dead one is a minority",
      [member("a", { liveness: "dead" }), member("b", LEAVING), member("c", LEAVING)],
      undefined,
    ],
    ["the last one leaves", [member("a", { ringState: "left" }), member("b", LEAVING)], undefined],
  ] as const)("%s", (_what, records, expected) => {
    expect(planned(records)).toEqual(expected);
  });
});

describe("planOf, of a ring that is nearly full,", () => {
  test("planOf admits joining nodes up to the limit of 1,024 members", () => {
    const names = Array.from({ length: 1_020 }, (_, index) => `m${String(index).padStart(4, "0")}`);
    const joiners = Array.from({ length: 10 }, (_, index) => member(`z${index}`, { ringState: "joining" }));

    const plan = planOf([...names.map((name) => member(name)), ...joiners], 3, NOW);

    expect(plan?.members.length).toBe(1_024);
    expect(plan?.changes.map(({ id }) => id)).toEqual(["z0", "z1", "z2", "z3"]);
  });
});

describe("changesToEnact", () => {
  const isEnacted = (self: string, records: readonly MemberRecord[], over: Partial<RingChangeView> = {}) =>
    changesToEnact(viewOf(self, records, over)).length > 0;
  const withLate = (late: MemberRecord) =>
    [...RING, JOINER].map((record) => (record.id === late.id ? late : record));

  test("commits a ring change only on the arbiter, and only when it is planned", () => {
    expect(changesToEnact(viewOf("a", [...RING, JOINER]))).toEqual([{ id: "d", ringState: "warming" }]);
    expect(isEnacted("b", [...RING, JOINER])).toBe(false);
    expect(isEnacted("a", RING)).toBe(false);
    expect(isEnacted("a", [...RING, JOINER], { ringId: "" })).toBe(false);
    expect(isEnacted("a", [...RING, JOINER], { isReachable: (id) => id === "a" })).toBe(false);
  });

  test.each([
    ["a remaining member has not pre-copied", withLate(member("b", { preparedRingId: "" })), false],
    ["the joiner has not pre-copied", withLate({ ...JOINER, preparedRingId: OTHER }), false],
    [
      "a dead member has not pre-copied",
      [...RING, member("d", LEAVING), member("e", { preparedRingId: "", liveness: "dead" })],
      true,
    ],
    ["a leaving member has not pre-copied", [...RING, member("d", { ...LEAVING, preparedRingId: "" })], true],
    ["somebody alive is not settled", withLate(member("b", { settledRingId: OTHER })), false],
    [
      "somebody suspect is not settled",
      withLate(member("b", { settledRingId: OTHER, liveness: "suspect" })),
      false,
    ],
    [
      "a remaining dead member is not settled",
      [...RING, member("d", LEAVING), member("e", { settledRingId: OTHER, liveness: "dead" })],
      false,
    ],
    [
      "a remaining dead member is settled",
      [...RING, member("d", LEAVING), member("e", { liveness: "dead" })],
      true,
    ],
    [
      "a departing dead member is not settled",
      [...RING, member("d", LEAVING), member("e", { ...CONDEMNED, settledRingId: OTHER })],
      true,
    ],
    [
      "half of the ring is dead",
      [member("a"), member("b", LEAVING), member("c", { liveness: "dead" }), member("d", CONDEMNED)],
      false,
    ],
    [
      "the condemned is dead and the rest is a majority",
      [...RING, member("d", { ...CONDEMNED, preparedRingId: "", settledRingId: "" })],
      true,
    ],
    [
      "somebody fills its slots, perhaps from the condemned",
      [...RING, member("d", CONDEMNED), member("e", { ringState: "warming", settledRingId: "" })],
      true,
    ],
    [
      "somebody fills slots of the present ring, perhaps from the condemned",
      [...RING, member("d", CONDEMNED), member("e", { settledRingId: OTHER })],
      true,
    ],
    [
      "a member is copying slots of the current ring, and has not pre-copied the next",
      [...RING, member("d", CONDEMNED), member("e", { settledRingId: OTHER, preparedRingId: "" })],
      false,
    ],
    [
      "one member is condemned, and a remaining dead member is not settled",
      [...RING, member("d", CONDEMNED), member("e", { settledRingId: OTHER, liveness: "dead" })],
      false,
    ],
    [
      "somebody fills its slots, and one wants to leave",
      [...RING, member("d", LEAVING), member("e", { ringState: "warming", settledRingId: "" })],
      false,
    ],
  ] as const)("%s: enacts is %3$s", (_what, records, enacts) => {
    expect(isEnacted("a", records)).toBe(enacts);
  });
});

describe("ownNextState", () => {
  test("returns active once a warming node has copied all its slots", () => {
    const records = [...RING, member("d", { ringState: "warming" })];

    expect(ownNextState(viewOf("d", records, { isFilled: false }))).toBeUndefined();
    expect(ownNextState(viewOf("d", records))).toBe("active");
  });

  test("returns left only when the leaving node is the last member", () => {
    const last = member("b", LEAVING);

    expect(ownNextState(viewOf("b", [member("a", { ringState: "left" }), last]))).toBe("left");
    expect(ownNextState(viewOf("b", [member("a"), last]))).toBeUndefined();
  });
});

describe("arbiterOf", () => {
  test("arbiterOf returns the live ring member with the lowest ID", () => {
    expect(arbiterOf([member("b"), member("a", { liveness: "suspect" }), member("c")])).toBe("b");
    expect(arbiterOf([{ ...JOINER, id: "0" as MemberId }, member("c")])).toBe("c");
    expect(arbiterOf([JOINER])).toBeUndefined();
  });
});

test.each([
  { staying: "abc", leaving: "", joining: "xy", planned: "abcxy", isHeld: true },
  { staying: "abc", leaving: "", joining: "xyz", planned: "xyz", isHeld: true },
  { staying: "ab", leaving: "", joining: "xy", planned: "abx", isHeld: false },
  { staying: "ab", leaving: "c", joining: "xyz", planned: "abx", isHeld: false },
  { staying: "", leaving: "abc", joining: "xyz", planned: "xyz", isHeld: false },
  { staying: "", leaving: "abc", joining: "xyz", planned: "xab", isHeld: false, hasOutdated: true },
  { staying: "x", leaving: "ab", joining: "yz", planned: "xya", isHeld: false, hasOutdated: true },
  { staying: "", leaving: "abc", joining: "xy", planned: "xy", isHeld: false },
  { staying: "", leaving: "abcd", joining: "wxyz", planned: "wxyz", isHeld: false },
])("planOf plans $planned (held: $isHeld) when $joining are on probation and $leaving leave", (row) => {
  const records = [
    ...[...row.staying].map((id) => member(id)),
    ...[...row.leaving].map((id) => member(id, LEAVING)),
    ...[...row.joining].map((id) => member(id, { ringState: "joining", settledRingId: ON_PROBATION })),
  ];

  const plan = planOf(records, 3, NOW, row.hasOutdated);

  expect([plan?.members.map(({ id }) => id).join(""), plan?.isHeld === true]).toEqual([
    row.planned,
    row.isHeld,
  ]);
});

describe("a gradual shrink", () => {
  const kept = (records: readonly MemberRecord[]) => planOf(records, 3, NOW)?.members.map(({ id }) => id);
  const leavers = [..."cde"].map((id) => member(id, LEAVING));

  test("keeps two of three replicas for one change, so that one of them has each acknowledged write", () => {
    expect(kept([member("a"), ...leavers])).toEqual(["a", "c"]);
    expect(kept([member("a"), member("c", LEAVING)])).toEqual(["a"]);
  });

  test("keeps a dead member in the minority", () => {
    expect(kept([member("a"), member("b", { liveness: "dead" }), ...leavers])).toEqual(["a", "b", "c"]);
  });
});

describe("planOf with zone groups", () => {
  const ring = [..."aaabbbccc"].map((zone, index) => member(`n${index}`, { zone }));
  const joining = member("new", { zone: "d", ringState: "joining" });
  const plan = (records: readonly MemberRecord[]) => planOf(records, 3, NOW);
  const grouped = { ...plan([...ring, joining])!.members.at(-1)!, ringState: "active" } as const;

  test("admits a node of a small zone and groups it in one change", () => {
    expect(plan([...ring, joining])?.changes).toMatchObject([
      { id: "new", ringState: "warming", place: { zone: "c" } },
    ]);
  });

  test("lets a node on probation pre-copy for the grouped ring", () => {
    const held = plan([...ring, { ...joining, settledRingId: ON_PROBATION }]);

    expect([held?.isHeld, held?.members.at(-1)?.zone]).toEqual([true, "c"]);
  });

  test("groups nothing while a member is dead", () => {
    const active = { ...joining, ringState: "active" } as const;

    expect(plan([...ring, { ...active, liveness: "dead" }])).toBeUndefined();
  });

  test("keeps a group after a restart from a snapshot", () => {
    const head = { cluster: "", genesisId: "", node: "new", wallMs: 1, members: [formerMemberOf(grouped)] };
    const formerMembers = parseHead(JSON.parse(JSON.stringify(head))).members;

    const restarted = initialRecord({ self: member("new"), startsInRing: true, formerMembers });

    expect(restarted).toMatchObject({ zone: "c", wanted: { zone: "d" } });
    expect(plan([...ring, restarted])).toBeUndefined();
  });
});
