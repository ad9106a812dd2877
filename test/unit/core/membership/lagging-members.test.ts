import { describe, expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import type { MemberId, RingId } from "../../../../src/base/ids.ts";
import { LaggingMembers } from "../../../../src/core/membership/lagging-members.ts";
import { MemberTable } from "../../../../src/core/membership/member-table.ts";
import { recordOf } from "./records.ts";

const OLD = "0000000000000001" as RingId;
const NEW = "0000000000000002" as RingId;

function setUp(settledOnNew: readonly string[]) {
  const table = new MemberTable(recordOf("me", { settledRingId: NEW }), 0);
  for (const id of ["a", "b", "c"])
    table.put(recordOf(id, { settledRingId: settledOnNew.includes(id) ? NEW : OLD }), 0);
  let ringId: RingId | "" = NEW;
  const laggards = new LaggingMembers(table, () => ringId, new Prng(1), 0);
  const asked = (untilMs: number) =>
    Array.from({ length: untilMs / 100 }, (_, index) => index * 100).flatMap((nowMs) => {
      const member = laggards.due(nowMs, 16_000);
      return member === undefined ? [] : [`${nowMs} ${member.record.id}`];
    });
  return { table, laggards, asked, setRing: (id: RingId | "") => (ringId = id) };
}

describe("LaggingMembers", () => {
  test("queries a member every two seconds while it has not settled on the ring", () => {
    expect(setUp(["a", "c"]).asked(7_000)).toEqual(["2000 b", "4000 b", "6000 b"]);
  });

  test("queries no member when all have settled or there is no ring", () => {
    const { table, laggards, asked, setRing } = setUp(["a", "b"]);
    table.put(recordOf("c", { settledRingId: NEW, ringSeq: 9 }), 0);

    expect(asked(5_000)).toEqual([]);
    expect(laggards.deadlineMs()).toBe(Number.POSITIVE_INFINITY);
    setRing("");
    expect(asked(5_000)).toEqual([]);
  });

  test("queries each lagging member in turn, except joining and dead ones", () => {
    const { table, asked } = setUp([]);
    table.put(recordOf("c", { ringState: "joining", settledRingId: "" }), 0);
    table.put(recordOf("d", { liveness: "dead", settledRingId: OLD as RingId }), 0);

    const ids = new Set(asked(60_000).map((line) => line.split(" ")[1] as MemberId));

    expect(ids).toEqual(new Set(["a", "b"]));
  });
});
