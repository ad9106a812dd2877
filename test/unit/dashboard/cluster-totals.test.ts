import { describe, expect, test } from "vitest";
import { Prng } from "../../../src/base/hashing/prng.ts";
import { SLOT_COUNT } from "../../../src/base/ids.ts";
import type { MemberStatus } from "../../../src/core/status.ts";
import {
  describeContents,
  estimateHotKeys,
  estimateKeys,
  estimatePrefixes,
  replicationOf,
} from "../../../src/dashboard/cluster-totals.ts";
import { type NodeReport, parseReport } from "../../../src/dashboard/node-and-cluster-reports.ts";
import { HotKeys } from "../../../src/server/observability/hot-keys.ts";
import { IS_QUICK_TIER } from "../../support/budget.ts";

function fourMembers(replicas: number): MemberStatus[] {
  const slots = { slotsOwned: SLOT_COUNT / 4, slotsReplicated: (replicas * SLOT_COUNT) / 4 };
  return ["n1", "n2", "n3", "n4"].map((id) => ({ id, ringState: "active", ...slots }) as MemberStatus);
}

/** Builds reports for the nodes n1, n2 and so on, with the given entry counts. */
function reports(...entries: number[]): NodeReport[] {
  return entries.map((keys, index) => parseReport(JSON.stringify({ id: `n${index + 1}`, keys }))!);
}

describe("estimateKeys", () => {
  test.each([
    ["counts a key once, not once for each copy", 3, [750, 750, 750, 750], 1_000],
    ["does not fall when a node is silent whose keys have other copies", 3, [750, 750, 750], 1_000],
    ["falls when the only copies are lost", 1, [250, 250], 500],
    ["says nothing when no node has answered", 3, [], undefined],
  ])("%s", (_, replicas, entries, keys) => {
    expect(estimateKeys({ members: fourMembers(replicas), nodes: reports(...entries) })).toBe(keys);
  });

  test("leaves out a node that is still copying its slots", () => {
    const members = fourMembers(3).map((each) =>
      each.id === "n1" ? { ...each, ringState: "warming" as const } : each,
    );

    expect(estimateKeys({ members, nodes: reports(0, 750, 750, 750) })).toBe(1_000);
  });
});

describe("replicationOf", () => {
  test.each([
    [{}, 3, "3 copies of every key"],
    [{ n1: 1 }, 2, "2 of 3 copies or more of every key"],
    [{ n1: SLOT_COUNT / 2, n2: SLOT_COUNT / 2 }, 2, "2 of 3 copies of every key"],
    [{ n1: SLOT_COUNT }, 0, "No copy of some keys is usable"],
  ])("says how many copies are left when %j slots lack one", (lacking, copiesMin, text) => {
    expect(
      replicationOf({
        members: fourMembers(3),
        replicas: 3,
        lacking,
        copiesMin,
        isConnecting: false,
      }).caption.join(" "),
    ).toBe(text);
  });

  test("promises no copy while the node has no ring, as during a recovery", () => {
    expect(
      replicationOf({ members: [], replicas: 3, lacking: {}, copiesMin: 0, isConnecting: false })
        .slotsComplete,
    ).toBe(0);
  });
});

test("estimateKeys does not count the copies that a ring change moves", () => {
  const nodes = reports(900, 900, 900, 900).map((node) => ({ ...node, keysInTransit: 150 }));

  expect(estimateKeys({ members: fourMembers(3), nodes })).toBe(1_000);
});

test.each([
  [3, 1_200],
  [1, 900],
])("estimatePrefixes with %i replicas finds %i of 1,200 keys when a node is silent", (replicas, keys) => {
  const nodes = reports(0, 0, 0).map((node) => ({
    ...node,
    prefixes: [{ prefix: "a:", keys: 300, bytes: 300 }],
  }));

  expect(estimatePrefixes({ members: fourMembers(replicas), nodes })).toEqual([
    { prefix: "a:", keys, bytes: keys },
  ]);
});

test("estimateHotKeys weights each node's keys by its reads, and omits those that would show as 0 %", () => {
  const node = (recentReads: number, key: string) => ({
    recentReads,
    busiest: [[key, 0.5] as const],
    otherReads: [],
  });

  const hot = estimateHotKeys([node(9_999, "hot"), node(1, "rare"), node(0, "earlier")]);

  expect(hot).toEqual([["hot", expect.closeTo(0.5, 3)]]);
});

describe.each([1, 2, 3])("estimateHotKeys with the traffic of seed %i", (seed) => {
  /** Spreads reads over five nodes, and returns the ranking of each second after the first ten. */
  function rankings(
    perSecond: number,
    seconds: number,
    keyOf: (prng: Prng) => number,
    nodeOf = (key: number, _: Prng): number => key % 5,
  ) {
    const prng = new Prng(seed);
    const nodes = Array.from({ length: 5 }, () => new HotKeys(() => prng.float()));
    return Array.from({ length: seconds }, (_, second) => {
      for (let read = 0; read < perSecond; read++) {
        const key = keyOf(prng);
        nodes[nodeOf(key, prng)]!.read(`k${key}`);
      }
      for (const [index, node] of nodes.entries()) node.decay(1_000 * second + 170 * index);
      return estimateHotKeys(
        nodes.map((node) => ({
          recentReads: node.recentReads,
          busiest: node.top(),
          otherReads: node.otherReads(),
        })),
      );
    }).slice(10);
  }

  test.each([
    [20, 240],
    [200, 240],
    [20_000, 30],
  ])("always shows only the key that gets half of %i reads a second", (perSecond, seconds) => {
    const all = rankings(perSecond, seconds, (prng) => (prng.float() < 0.5 ? 0 : 1 + prng.below(5_000)));

    const isTrue = (share: number): boolean => Math.abs(share - 0.5) < 0.1;
    expect(all).toEqual(all.map(() => [["k0", expect.toSatisfy(isTrue)]]));
  });

  test.each([
    [5, 240],
    [50, 240],
    [20_000, 30],
  ])("shows no key when %i reads a second go evenly to 5,000 keys", (perSecond, seconds) => {
    expect(rankings(perSecond, seconds, (prng) => prng.below(5_000)).flat()).toEqual([]);
  });

  describe.skipIf(IS_QUICK_TIER && seed > 1).each([
    ["at their replicas", undefined],
    ["at any node", (_: number, prng: Prng) => prng.below(5)],
    ["mostly at one node", (_: number, prng: Prng) => (prng.float() < 0.9 ? 0 : prng.below(5))],
  ])("when keys are read %s", (_, nodeOf) => {
    test.each([3, 10, 30, 100, 300, 500])("shows none of %i keys that are read evenly", (count) => {
      for (const perSecond of [5, 200, 1_000])
        expect(rankings(perSecond, 30, (prng) => prng.below(count), nodeOf).flat()).toEqual([]);
    });

    test.each([
      [1, 1, 1],
      [1, 0.5, 10],
      [1, 0.1, 200],
      [8, 0.8, 5_000],
    ])("shows %i keys with %f of the reads beside %i others", (hot, share, others) => {
      const keyOf = (prng: Prng): number =>
        prng.float() < share ? prng.below(hot) : hot + prng.below(others);

      expect(new Set(rankings(200, 30, keyOf, nodeOf).map(({ length }) => length))).toEqual(new Set([hot]));
    });
  });
});

test.each([
  [[0, 0, 0, 0], 1_000, "less than 1 % full. Its capacity is 1.3 KiB."],
  [[300, 425, 300, 300], 1_000, "42 % full. Its capacity is 1.3 KiB."],
  [
    [0, 0, 0, 400],
    500,
    "80 % full. Its capacity is 666 B (n4 fills first, which wastes 43 % of the memory).",
  ],
])("describeContents goes by the fullest of nodes with %j bytes", (used, lastBytesMax, expected) => {
  const budgets = [1_000, 1_000, 1_000, lastBytesMax];
  const members = fourMembers(3).map((member, index) => ({ ...member, memoryBytes: budgets[index]! }));
  const nodes = reports(900, 900, 900, 900).map((node, index) => ({
    ...node,
    liveBytes: used[index]!,
    bytesMax: budgets[index]!,
  }));

  expect(describeContents({ members, nodes })).toBe(`About 1,200 keys. The cache is ${expected}`);
});
