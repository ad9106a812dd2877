import { describe, expect, test } from "vitest";
import { SLOT_COUNT } from "../../src/base/ids.ts";
import type { MemberStatus } from "../../src/core/status.ts";
import { estimateKeys, replicationOf } from "../../src/dashboard/cluster-totals.ts";
import { type NodeReport, parseReport } from "../../src/dashboard/node-and-cluster-reports.ts";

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
    [{}, "3 copies of every key"],
    [{ n1: 1 }, "99 % of keys have 3 copies"],
    [{ n1: SLOT_COUNT / 2, n2: SLOT_COUNT / 2 }, "0 % of keys have 3 copies"],
  ])("says how many keys have their copies when %j slots lack one", (lacking, text) => {
    expect(replicationOf({ members: fourMembers(3), replicas: 3, lacking }).caption.join(" ")).toBe(text);
  });

  test("promises no copy while the node has no ring, as during a recovery", () => {
    expect(replicationOf({ members: [], replicas: 3, lacking: {} }).slotsComplete).toBe(0);
  });
});
