// Tests the status that a node reports about a ring change in progress.

import { describe, expect, test } from "vitest";
import type { MemberId, RingId } from "../../../../src/base/ids.ts";
import type { MemberRecord } from "../../../../src/core/messages/members.ts";
import { planOf } from "../../../../src/core/rebalance/ring-change.ts";
import { type ChangeStatusInput, changeStatus } from "../../../../src/core/rebalance/ring-change-status.ts";

const NOW = "0000000000000001" as RingId;
const NEXT = "0000000000000002" as RingId;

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
    preparedRingId: "",
    ...over,
  };
}

function inputOf(records: readonly MemberRecord[], over: Partial<ChangeStatusInput> = {}): ChangeStatusInput {
  const plan = planOf(records, 3, NOW);
  const plannedRingId = plan === undefined ? "" : NEXT;
  return {
    ...{ records, ringId: NOW, plan, plannedRingId, preCopy: undefined, warming: undefined },
    ...{ monoMs: 5_000, ...over },
  };
}

describe("changeStatus", () => {
  test("reports the phase none when all members are settled and none joins or leaves", () => {
    const status = changeStatus(inputOf([member("a"), member("b")]));

    expect(status).toMatchObject({
      phase: "none",
      entering: [],
      going: [],
      moving: [],
      waitingFor: [],
      slotsTotal: 0,
    });
  });

  test("lists joining, leaving and unprepared members, and the progress of the local pre-copy", () => {
    const records = [
      member("a", { preparedRingId: NEXT }),
      member("b", { ringState: "leaving" }),
      member("c", { ringState: "condemned", liveness: "dead" }),
      member("d", { ringState: "joining" }),
    ];

    const status = changeStatus(
      inputOf(records, { preCopy: { slotsDone: 10, slotsReceived: 30, slotsTotal: 40, sinceMs: 3_000 } }),
    );

    expect(status).toEqual({
      phase: "rehearsing",
      entering: ["d"],
      going: ["b", "c"],
      moving: [],
      waitingFor: ["d"],
      slotsDone: 10,
      slotsReceived: 30,
      slotsTotal: 40,
      elapsedMs: 2_000,
    });
  });

  test("lists members that request a new placement as moving, even while they are warming", () => {
    const wanted = { seq: 1, zone: "", weight: 2 };
    const records = [member("a"), member("b", { wanted }), member("c", { wanted, ringState: "warming" })];

    expect(changeStatus(inputOf(records))).toMatchObject({ entering: [], going: [], moving: ["b", "c"] });
  });

  test("reports settling while a live member is unsettled, even if the next change is planned", () => {
    const records = [
      member("a"),
      member("b", { settledRingId: NEXT, ringState: "warming" }),
      member("c", { settledRingId: NEXT, liveness: "dead" }),
      member("d", { ringState: "joining" }),
    ];

    const status = changeStatus(inputOf(records));

    expect(status).toMatchObject({ phase: "settling", waitingFor: ["b"], slotsDone: 0, slotsTotal: 0 });
  });

  test("reports the progress of local warming slots while settling", () => {
    const warming = { slotsDone: 1, slotsReceived: 1, slotsTotal: 4, sinceMs: 4_990 };

    const status = changeStatus(inputOf([member("a"), member("b")], { warming }));

    expect(status).toMatchObject({ phase: "settling", slotsDone: 1, slotsTotal: 4, elapsedMs: 10 });
  });

  test("reports the phase none before there is a ring", () => {
    expect(changeStatus(inputOf([member("a")], { ringId: "" })).phase).toBe("none");
  });
});
