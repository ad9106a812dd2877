// Tests which steps the arbiter commits, from the member records alone.

import { beforeAll, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { DerivedRings } from "../../../../src/core/liveness/derived-rings.ts";
import { initialRecord } from "../../../../src/core/membership/initial-member-records.ts";
import { MemberTable } from "../../../../src/core/membership/member-table.ts";
import { mergeRecords } from "../../../../src/core/membership/record-merge.ts";
import { isInRing, type MemberRecord, placed } from "../../../../src/core/messages/members.ts";
import { isInProtocol, PROTOCOL_MIN } from "../../../../src/core/messages/protocol.ts";
import type { Topology } from "../../../../src/core/messages/replies.ts";
import { resolveNodeCoreOptions } from "../../../../src/core/options.ts";
import { arbiterOf, changesToEnact } from "../../../../src/core/rebalance/ring-change.ts";
import { changeStatus } from "../../../../src/core/rebalance/ring-change-status.ts";
import { withoutSteps } from "../../../../src/core/rebalance/stepless-topology.ts";
import { computeRingId, ringParameters } from "../../../../src/core/ring/ring.ts";
import { formerMemberOf } from "../../../../src/core/shared/warm-start.ts";
import { parseHead } from "../../../../src/disk/snapshot-metadata.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

/** The records of a cluster whose live members settle and pre-copy at once. Each letter is a member. */
class Cluster {
  records: readonly MemberRecord[] = [];
  outdated: readonly MemberId[] = [];
  readonly rings: DerivedRings;

  constructor(ids: string) {
    const options = resolveNodeCoreOptions({ id: "a" as MemberId, generation: 1, address: "a:1" });
    this.rings = new DerivedRings({ options, hashes });
    this.set(ids, { ringState: "active" });
  }

  /** Changes or adds the records of these members. */
  set(ids: string, patch: Partial<MemberRecord>): this {
    for (const id of [...ids] as MemberId[]) {
      const self = { id, address: `${id}:1`, zone: "", weight: 1, generation: 1 };
      const record =
        this.records.find((each) => each.id === id) ?? initialRecord({ self, startsInRing: false });
      this.records = [...this.records.filter((each) => each.id !== id), { ...record, ...patch }];
    }
    this.records = this.records.toSorted((a, b) => a.id.localeCompare(b.id));
    this.rings.adopt(this.records);
    const live = (patch: Partial<MemberRecord>) =>
      this.records.map((each) => (each.liveness === "dead" ? each : { ...each, ...patch }));
    this.records = live({ settledRingId: this.rings.current!.id });
    this.rings.replan(this.records, this.outdated);
    this.records = live({ preparedRingId: this.rings.target?.id ?? "" });
    this.rings.replan(this.records, this.outdated);
    return this;
  }

  /** Lets the arbiter commit. Returns the new ring's members, with "~" for a step; "" if it has to wait. */
  commit(ringAgeMs = 1_000, settlingMs = 0): string {
    const { records, outdated, rings } = this;
    const arbiter = arbiterOf(records.filter(({ id }) => !outdated.includes(id)));
    const changes = changesToEnact({
      ...{ records, outdated, ringAgeMs, settlingMs, plan: rings.plan, isFilled: true },
      self: records.find(({ id }) => id === arbiter)!,
      ringId: rings.current!.id,
      plannedRingId: rings.target?.id ?? "",
      isReachable: () => true,
      isGone: () => false,
    });
    this.records = records.map((record) => {
      const {
        place,
        transit,
        ringState = record.ringState,
      } = changes.find(({ id }) => id === record.id) ?? {};
      const next = { ...(place ? placed(record, place, transit) : record), ringState };
      return new MemberTable(next, 0).self;
    });
    this.set("", {});
    return changes.length === 0 ? "" : rings.memberIds().join("") + (rings.current!.ends ? "~" : "");
  }

  commitAll(): readonly string[] {
    const ring = this.commit();
    return ring === "" ? [] : [ring, ...this.commitAll()];
  }
}

const JOINING = { ringState: "joining" } as const;
const LEAVING = { ringState: "leaving" } as const;
const DEAD = { liveness: "dead" } as const;
const CONDEMNED = { ringState: "condemned", ...DEAD } as const;

function afterFirstStep(cluster = new Cluster("abc").set("def", JOINING).set("abc", LEAVING)): Cluster {
  expect(cluster.commit()).toMatch(/~$/);
  return cluster;
}

test.each([
  ["a fourth node joins", () => new Cluster("abc").set("d", JOINING), ["abcd"]],
  ["three nodes join", () => new Cluster("abc").set("def", JOINING), ["abcdef~", "abcdef~", "abcdef"]],
  ["three of six leave", () => new Cluster("abcdef").set("def", LEAVING), ["abcdef~", "abcdef~", "abc"]],
  ["two nodes grow to four", () => new Cluster("ab").set("cd", JOINING), ["abcd~", "abcd"]],
  ["one node grows to three", () => new Cluster("a").set("bc", JOINING), ["abc"]],
  [
    "a dead node is replaced by two",
    () => new Cluster("abc").set("c", CONDEMNED).set("de", JOINING),
    ["abcde~", "abde"],
  ],
  ["two replicas of a slot are dead", () => new Cluster("abcdefg").set("fg", CONDEMNED), ["abcde"]],
])("the arbiter commits the steps that keep every quorum when %s", (_title, start, rings) => {
  expect(start().commitAll()).toEqual(rings);
});

test("a change of weights takes steps from the old weights, and leaves no transit", () => {
  const cluster = new Cluster("abcdefgh");
  const before = cluster.rings.current;

  afterFirstStep(cluster.set("abc", { wanted: { seq: 2, zone: "", weight: 8 } }));

  expect(cluster.rings.current!.ends!.first).toBe(before);
  expect(cluster.commitAll().at(-1)).toBe("abcdefgh");
  expect(cluster.records.map(({ weight, transit }) => transit ?? weight)).toEqual([8, 8, 8, 1, 1, 1, 1, 1]);
});

test("beside a node of the previous release, the plans are those of that release", () => {
  const [growing, replaced] = [new Cluster("abc"), new Cluster("abc")];
  growing.outdated = replaced.outdated = ["b" as MemberId];

  expect(growing.set("def", JOINING).commitAll()).toEqual(["abcdef"]);
  expect(replaced.set("def", JOINING).set("abc", LEAVING).commit()).toBe("abd");
});

test("the next step waits for half a second after the last", () => {
  expect(afterFirstStep().commit(499)).toBe("");
});

test.each([
  { settlingMs: 300, stepMs: 1_200 },
  { settlingMs: 1_500, stepMs: 2_000 },
])(
  "the next step follows after $stepMs ms when the last took $settlingMs ms to settle",
  ({ settlingMs, stepMs }) => {
    const joining = () => afterFirstStep(new Cluster("abc").set("def", JOINING));

    expect(joining().commit(stepMs - 1, settlingMs)).toBe("");
    expect(joining().commit(stepMs, settlingMs)).not.toBe("");
    expect(afterFirstStep().commit(stepMs - 1, settlingMs), "with leaving members").toBe("");
    expect(afterFirstStep().commit(stepMs, settlingMs), "with leaving members").not.toBe("");
  },
);

test("a further joiner and a further leaver wait until the steps have ended", () => {
  const cluster = afterFirstStep(new Cluster("abc").set("def", JOINING));

  const rings = cluster.set("g", JOINING).set("b", LEAVING).commitAll();

  expect(rings.slice(0, 2)).toEqual(["abcdef~", "abcdef"]);
  expect(rings.at(-1)).toBe("acdefg");
});

test("the steps of a join wait for a dead member, and go on when it is back or condemned, or another must leave", () => {
  const start = () => afterFirstStep(new Cluster("abc").set("def", JOINING)).set("b", DEAD);

  expect(start().commit()).toBe("");
  expect(start().set("b", { liveness: "alive" }).commitAll()).toEqual(["abcdef~", "abcdef"]);
  expect(start().set("c", LEAVING).commit()).toBe("abcdef~");
  expect(start().set("b", CONDEMNED).commitAll()).toEqual(["acdef"]);
});

test.each(["b", "e"])("the steps of a replacement go on without the dead member %s", (id) => {
  expect(afterFirstStep().set(id, DEAD).commitAll()).toEqual(["abcdef~", "def"]);
});

test("a leaving member that restarts during steps stays in the ring", () => {
  expect(afterFirstStep().set("b", { ringState: "warming" }).commitAll()).toEqual(["bdef"]);
});

test("the steps end at once when a member is rolled back, but not when an old node appears", () => {
  const [rolledBack, joined] = [afterFirstStep(), afterFirstStep()];
  rolledBack.outdated = ["a" as MemberId];
  joined.outdated = ["g" as MemberId];

  expect(rolledBack.set("", {}).commit(0)).toBe("def");
  expect(joined.set("g", JOINING).commitAll()).toEqual(["abcdef~", "def", "defg"]);
});

test("changeStatus reports the whole change in every step", () => {
  const cluster = afterFirstStep();

  for (const _step of [1, 2]) {
    const { records, rings } = cluster;
    const ids = { ringId: rings.current!.id, plannedRingId: rings.target!.id };
    expect(
      changeStatus({ records, ...ids, plan: rings.plan, preCopy: undefined, warming: undefined, monoMs: 0 }),
    ).toMatchObject({ phase: "settling", entering: [..."def"], going: [..."abc"], moving: [] });
    cluster.commit();
  }
});

test("a client of the previous release gets the end that shares a quorum with the step", () => {
  const cluster = afterFirstStep();

  for (const ids of ["abc", "def"]) {
    const ring = cluster.rings.current!;
    const members = cluster.records.filter(({ ringState }) => isInRing(ringState));
    const topology = { kind: "topology", ringId: ring.id, members } as unknown as Topology;
    const sent = withoutSteps(topology, ring);

    expect(sent.members.map(({ id }) => id).join("")).toBe(ids);
    expect(sent.ringId).toBe(computeRingId(sent.members, ringParameters(3), hashes));
    expect([topology, sent].map((each) => isInProtocol(each, PROTOCOL_MIN))).toEqual([false, true]);
    cluster.commit();
  }
});

test("a node of the previous release is sent no member table until the steps have ended", () => {
  const cluster = afterFirstStep();
  const isSent = () =>
    isInProtocol({ kind: "sync", wantsReply: false, records: cluster.records }, PROTOCOL_MIN);

  expect(isSent()).toBe(false);
  cluster.commitAll();
  expect(isSent()).toBe(true);
});

test("mergeRecords picks the same transit in either order when two arbiters have committed", () => {
  const one = afterFirstStep().records[0]!;

  for (const other of [
    { ...one, transit: undefined },
    { ...one, transit: { ...one.transit!, step: 2 } },
  ])
    expect(mergeRecords(one, other)).toEqual(mergeRecords(other, one));
});

test("a restart from a snapshot that was written during steps restores the step", () => {
  const { records } = afterFirstStep();
  const head = { genesisId: "c", cluster: "c", node: "a", wallMs: 1, members: records.map(formerMemberOf) };

  const { members } = parseHead(JSON.parse(JSON.stringify(head)));
  const own = initialRecord({
    self: { ...members[0]!, transit: undefined },
    startsInRing: true,
    formerMembers: members,
  });

  expect(members.map(({ transit }) => transit)).toEqual(records.map(({ transit }) => transit));
  expect(own.transit).toEqual(records[0]!.transit);
});
