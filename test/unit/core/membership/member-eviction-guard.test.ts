import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import {
  type Candidate,
  MemberEvictionGuard,
} from "../../../../src/core/membership/member-eviction-guard.ts";
import { MEMBERSHIP_DEFAULTS } from "../../../../src/core/options.ts";

const id = (name: string) => name as MemberId;
const GRACE_MS = MEMBERSHIP_DEFAULTS.deadGraceMs;

function alive(name: string, patch: Partial<Candidate> = {}): Candidate {
  return {
    id: id(name),
    weight: 1,
    zone: "",
    liveness: "alive",
    isActive: true,
    isSettled: true,
    deadForMs: 0,
    isGone: false,
    witnesses: new Set(),
    ...patch,
  };
}

function dead(name: string, witnesses: string, patch: Partial<Candidate> = {}): Candidate {
  const said = new Set([...witnesses].map(id));
  return alive(name, { liveness: "dead", deadForMs: GRACE_MS, witnesses: said, ...patch });
}

const guardOf = (self: string) => new MemberEvictionGuard(id(self), MEMBERSHIP_DEFAULTS, 3);

describe("MemberEvictionGuard", () => {
  test("MemberEvictionGuard evicts a member after the grace period when three members confirm its death", () => {
    const ring = [alive("a"), alive("b"), alive("c"), alive("d"), dead("e", "bc")];

    expect(guardOf("a").decide(ring, 0)).toEqual({ evict: ["e"], ask: [] });
  });

  test("MemberEvictionGuard evicts no member before the grace period ends", () => {
    const ring = [
      alive("a"),
      alive("b"),
      alive("c"),
      alive("d"),
      dead("e", "bcd", { deadForMs: GRACE_MS - 1 }),
    ];

    expect(guardOf("a").decide(ring, 0).evict).toEqual([]);
  });

  test("MemberEvictionGuard queries live members that have not confirmed a death, and ignores dead witnesses", () => {
    const ring = [alive("a"), alive("b"), alive("c"), alive("d"), dead("e", "bz")];

    expect(guardOf("a").decide(ring, 0)).toEqual({ evict: [], ask: ["c", "d"] });
  });

  test("MemberEvictionGuard needs only all live members as witnesses when there are fewer than three", () => {
    const ring = [alive("a"), alive("b"), dead("c", "b")];

    expect(guardOf("a").decide(ring, 0).evict).toEqual(["c"]);
    expect(guardOf("a").decide([alive("a"), alive("b"), dead("c", "")], 0)).toEqual({
      evict: [],
      ask: ["b"],
    });
  });

  test.each([
    ["one of two", [alive("a"), dead("b", "")]],
    ["two of four", [alive("a"), alive("b"), dead("c", "b"), dead("d", "b")]],
    ["two of five", [alive("a"), alive("b"), dead("c", "b"), dead("d", "b"), dead("e", "b")]],
    [
      "three of five with one of them suspect",
      [alive("a"), alive("b"), alive("c", { liveness: "suspect" }), dead("d", "b"), dead("e", "b")],
    ],
  ])("MemberEvictionGuard never evicts when it sees %s", (_, ring) => {
    for (let nowMs = 0; nowMs < 3_600_000; nowMs += 120_000) {
      expect(guardOf("a").decide(ring, nowMs).evict).toEqual([]);
    }
  });

  test("MemberEvictionGuard lets the lowest active ID evict at once, and the next one after 10 s", () => {
    const ring = [alive("a", { isActive: false }), alive("b"), alive("c"), alive("d"), dead("e", "abcd")];
    const first = guardOf("b");
    const second = guardOf("c");
    const never = guardOf("a");

    expect(never.decide(ring, 0).evict).toEqual([]);
    expect(never.decide(ring, 60_000).evict).toEqual([]);
    expect(first.decide(ring, 0).evict).toEqual(["e"]);
    expect(second.decide(ring, 0).evict).toEqual([]);
    expect(second.decide(ring, 9_999).evict).toEqual([]);
    expect(second.decide(ring, 10_000).evict).toEqual(["e"]);
  });

  test("MemberEvictionGuard evicts in one batch, and waits up to 5 s for those about to join it", () => {
    const others = ["a", "b", "c", "d", "e", "f", "g"].map((name) => alive(name));
    const guard = guardOf("a");
    const soon = dead("y", "bc", { deadForMs: GRACE_MS - 2_000 });

    expect(guard.decide([...others, dead("x", "bc"), soon], 0).evict).toEqual([]);
    const later = guard.decide(
      [...others, dead("x", "bc", { deadForMs: GRACE_MS + 2_000 }), dead("y", "bc")],
      2_000,
    );

    expect(later.evict).toEqual(["x", "y"]);
  });

  test("MemberEvictionGuard does not wait longer than 5 s for a batch", () => {
    const others = ["a", "b", "c", "d", "e"].map((name) => alive(name));
    const ring = [...others, alive("s", { liveness: "suspect" }), dead("x", "bc")];
    const guard = guardOf("a");

    expect(guard.decide(ring, 0).evict).toEqual([]);
    expect(guard.decide(ring, 4_999).evict).toEqual([]);
    expect(guard.decide(ring, 5_000).evict).toEqual(["x"]);
  });

  test("MemberEvictionGuard waits for the spacing after an eviction by any member", () => {
    const ring = ["a", "b", "c", "d", "e", "f"].map((name) => alive(name));
    const guard = guardOf("a");

    guard.note({ id: id("x"), weight: 1, zone: "" }, 1_000);

    expect(guard.decide([...ring, dead("x", "bc")], 30_999).evict).toEqual([]);
    expect(guard.decide([...ring, dead("x", "bc")], 31_000).evict).toEqual(["x"]);
  });

  test("MemberEvictionGuard evicts at most a third of the weight in ten minutes, the longest dead first", () => {
    const ring = ["a", "b", "c", "d", "e"].map((name) => alive(name));
    const lost = [
      dead("w", "bc"),
      dead("x", "bc", { deadForMs: GRACE_MS + 5 }),
      dead("y", "bc", { deadForMs: GRACE_MS + 9 }),
    ];
    const guard = guardOf("a");

    expect(guard.decide([...ring, ...lost], 0).evict).toEqual(["y", "x"]);
    for (const weight of [1, 1]) guard.note({ id: id("x"), weight, zone: "" }, 0);
    const rest = [...ring, dead("w", "bc")];
    expect(guard.decide(rest, 599_999).evict).toEqual([]);
    expect(guard.decide(rest, 600_000).evict).toEqual(["w"]);
  });

  test.each([
    [5, 2],
    [10, 4],
    [11, 4],
    [100, 34],
  ])("MemberEvictionGuard evicts one of three zones whole from a ring of %i", (members, inZone) => {
    const ring = Array.from({ length: members }, (_, index) =>
      index < members - inZone
        ? alive(`a${index}`, { zone: `${index % 2}` })
        : dead(`z${index}`, "", { zone: "lost", witnesses: new Set([id("a1"), id("a2")]) }),
    );

    expect(guardOf("a0").decide(ring, 0).evict).toHaveLength(inZone);
  });

  test("MemberEvictionGuard exceeds the rate limit only for the rest of a zone that it began to evict", () => {
    const living = ["a", "b", "c", "d", "e", "f"].map((name, index) => alive(name, { zone: `${index % 2}` }));
    const guard = guardOf("a");
    for (let count = 0; count < 3; count++) guard.note({ id: id("x"), weight: 1, zone: "lost" }, 0);

    const late = (zone: string) => guard.decide([...living, dead("x", "bc", { zone })], 60_000).evict;

    expect(late("0")).toEqual([]);
    expect(late("lost")).toEqual(["x"]);
  });

  test("MemberEvictionGuard still counts an evicted member towards the rate limit after another has joined", () => {
    const ring = ["a", "b", "c", "new"].map((name) => alive(name));
    const guard = guardOf("a");
    guard.note({ id: id("x"), weight: 1, zone: "" }, 0);
    guard.noteArrival(1, 0);

    expect(guard.decide([...ring, dead("x", "bc")], 599_999).evict).toEqual([]);
    expect(guard.decide([...ring, dead("x", "bc")], 600_000).evict).toEqual(["x"]);
  });

  test("MemberEvictionGuard allows evicting a third of the current ring after it has grown", () => {
    const ring = ["a", "b", "c", "d", "e", "f", "g", "h"].map((name) => alive(name));
    const guard = guardOf("a");
    guard.note({ id: id("x"), weight: 1, zone: "" }, 0);
    guard.noteArrival(5, 0);

    const lost = [dead("x", "bc"), dead("y", "bc"), dead("z", "bc")];

    expect(guard.decide([...ring, ...lost], 60_000).evict).toEqual(["x", "y"]);
  });

  test("MemberEvictionGuard evicts a single member even if its weight exceeds the rate limit", () => {
    const ring = [alive("a"), alive("b"), alive("c"), dead("x", "bc", { weight: 64 })];

    expect(guardOf("a").decide(ring, 0).evict).toEqual(["x"]);
  });

  test("MemberEvictionGuard.decide delays an eviction by the time for which its own node stalled", () => {
    const ring = [alive("b"), alive("c"), alive("d"), dead("e", "bcd")];
    const second = guardOf("c");
    second.decide(ring, 0);

    second.shift(60_000);

    expect(second.decide(ring, 61_000).evict).toEqual([]);
    expect(second.decide(ring, 70_000).evict).toEqual(["e"]);
  });
});

describe("MemberEvictionGuard and newcomers", () => {
  const LEASE_MS = MEMBERSHIP_DEFAULTS.leaseMs;
  const others = [alive("a"), alive("b"), alive("c"), alive("d")];
  const crashed = (name: string, patch: Partial<Candidate> = {}) =>
    dead(name, "bcd", { deadForMs: LEASE_MS, ...patch });
  const stopped = (name: string) => dead(name, "", { deadForMs: 0, isGone: true });

  test("MemberEvictionGuard replaces a dead member with a joining node once its lease has expired", () => {
    const early = [...others, crashed("x", { deadForMs: LEASE_MS - 1 })];

    expect(guardOf("a").decide(early, 0, 1).evict).toEqual([]);
    expect(guardOf("a").decide([...others, crashed("x")], 0, 0).evict).toEqual([]);
    expect(guardOf("a").decide([...others, crashed("x")], 0, 1).evict).toEqual(["x"]);
  });

  test("MemberEvictionGuard allows replacing a certainly dead member at once, without witnesses", () => {
    expect(guardOf("a").decide([...others, stopped("x")], 0, 1)).toEqual({ evict: ["x"], ask: [] });
  });

  test("MemberEvictionGuard replaces no member while fewer nodes are joining than are dead", () => {
    const ring = [...others, stopped("x"), stopped("y")];

    expect(guardOf("a").decide(ring, 0, 1).evict).toEqual([]);
    expect(guardOf("a").decide(ring, 0, 2).evict).toEqual(["x", "y"]);
  });

  test("MemberEvictionGuard replaces only as many possibly partitioned members as every slot can spare", () => {
    const ring = [...others, crashed("x"), crashed("y")];

    expect(guardOf("a").decide(ring, 0, 2).evict).toEqual([]);
    expect(new MemberEvictionGuard(id("a"), MEMBERSHIP_DEFAULTS, 5).decide(ring, 0, 2).evict).toEqual([
      "x",
      "y",
    ]);
  });

  test.each([
    ["is suspect", { liveness: "suspect" }],
    ["fills its slots after a start", { isActive: false }],
    ["is still copying its slots", { isSettled: false }],
  ] as const)("MemberEvictionGuard replaces no member while another one %s", (_, patch) => {
    const ring = [alive("a"), alive("b"), alive("c"), alive("d", patch), stopped("x")];

    expect(guardOf("a").decide(ring, 0, 1).evict).toEqual([]);
  });

  test("MemberEvictionGuard shortens the wait for the data of certainly dead members", () => {
    const filling = [alive("a"), alive("b"), alive("c", { isActive: false, isSettled: false })];
    const gone = (deadForMs: number) => dead("x", "", { deadForMs, isGone: true });

    expect(guardOf("a").decide([...filling, gone(LEASE_MS - 1)], 0, 1).evict).toEqual([]);
    expect(guardOf("a").decide([...filling, gone(LEASE_MS)], 0, 1).evict).toEqual(["x"]);
    expect(guardOf("a").decide([...filling, crashed("x")], 0, 1).evict).toEqual([]);
  });

  test("MemberEvictionGuard excludes certainly dead members when it counts a majority", () => {
    const ring = [alive("a"), stopped("x"), stopped("y")];

    expect(guardOf("a").decide(ring, 0, 2).evict).toEqual(["x", "y"]);
    expect(guardOf("a").decide([alive("a"), crashed("x"), stopped("y")], 0, 2).evict).toEqual([]);
  });

  test("MemberEvictionGuard does not count replaced members towards the eviction limit", () => {
    const guard = guardOf("a");
    for (let change = 1; change <= 4; change++) {
      guard.noteNewcomer(change * 1_000);
      guard.note({ id: id("x"), weight: 1, zone: "" }, change * 1_000);
    }

    expect(guard.decide([...others, dead("x", "bcd")], 5_000, 0).evict).toEqual(["x"]);
  });

  test("MemberEvictionGuard evicts members that stopped after their replacements arrived", () => {
    const guard = guardOf("a");
    for (let round = 1; round <= 4; round++) {
      const nowMs = round * 60_000;
      guard.noteNewcomer(nowMs - 30_000);
      const old = dead("x", "", { isGone: true });
      expect(guard.decide([...others, alive("e"), old], nowMs, 0).evict).toEqual(["x"]);
      guard.note({ id: id("x"), weight: 1, zone: "" }, nowMs, true);
    }
  });
});

describe("a member that announced its shutdown", () => {
  const gone = (name: string, deadForMs: number) => dead(name, "", { isGone: true, deadForMs });
  const evicted = (ring: Candidate[]) => guardOf("a").decide(ring, 0).evict;

  test("is not evicted within the grace period while enough other members remain", () => {
    expect(evicted([alive("a"), alive("b"), gone("c", GRACE_MS - 1), alive("d")])).toEqual([]);
  });

  test("is evicted after one lease when every member holds every key", () => {
    const { leaseMs } = MEMBERSHIP_DEFAULTS;

    expect(evicted([alive("a"), alive("b"), gone("c", leaseMs - 1)])).toEqual([]);
    expect(evicted([alive("a"), alive("b"), gone("c", leaseMs)])).toEqual(["c"]);
  });

  test("is evicted after one lease when another such member has just been evicted", () => {
    const guard = guardOf("a");
    const ring = [alive("a"), alive("b"), gone("c", MEMBERSHIP_DEFAULTS.leaseMs), alive("d")];
    guard.note({ id: id("x"), weight: 1, zone: "" }, 0, true);

    expect(guard.decide(ring, GRACE_MS - 1).evict).toEqual(["c"]);
    expect(guard.decide(ring, GRACE_MS).evict).toEqual([]);
  });

  test("is evicted at once when another member is leaving", () => {
    expect(evicted([alive("a"), alive("b", { isLeaving: true }), gone("c", 0)])).toEqual(["c"]);
  });

  test("is evicted after one lease when writes depend on it", () => {
    const { leaseMs } = MEMBERSHIP_DEFAULTS;

    expect(evicted([alive("a"), gone("b", leaseMs - 1)])).toEqual([]);
    expect(evicted([alive("a"), gone("b", leaseMs)])).toEqual(["b"]);
  });
});

test.each([
  ["one zone", "z", ["x", "y"]],
  ["two zones", "a", []],
])("two crashed members of %s in a ring of three zones, with replacements waiting", (_, zone, evicted) => {
  const crashed = (name: string, itsZone: string) =>
    dead(name, "bcd", { zone: itsZone, deadForMs: MEMBERSHIP_DEFAULTS.leaseMs });
  const live = [..."abcd"].map((name, index) => alive(name, { zone: index < 2 ? "a" : "b" }));
  const ring = [...live, alive("e", { zone: "z" }), crashed("x", "z"), crashed("y", zone)];

  expect(guardOf("a").decide(ring, 0, 2).evict).toEqual(evicted);
});
