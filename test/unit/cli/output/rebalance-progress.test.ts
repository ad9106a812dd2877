// Compares the printed rebalancing progress line with the expected text.

import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { changeLine } from "../../../../src/cli/output/rebalance-progress.ts";
import type { ChangeStatus } from "../../../../src/core/rebalance/ring-change-status.ts";
import type { MemberStatus, NodeStatus } from "../../../../src/core/status.ts";
import { aStatus } from "../../server/fakes.ts";

const NONE: ChangeStatus = {
  ...{ phase: "none", entering: [], going: [], moving: [], waitingFor: [] },
  ...{ slotsDone: 0, slotsTotal: 0, elapsedMs: 0 },
};

const N1 = "n1" as MemberId;
const JOIN = { phase: "rehearsing", entering: [N1], slotsTotal: 1_000, elapsedMs: 9_000 } as const;
const ENACTED = { enacted: { entering: [N1], going: [] } };
const DEGRADED = { isSafe: false, verdict: "DEGRADED: x" };

function lineOf(
  changes: readonly Partial<ChangeStatus>[],
  status: Partial<NodeStatus> = {},
): string | undefined {
  const all = changes.map((change, index) =>
    aStatus({ id: `n${index}` as MemberId, verdict: "SAFE", change: { ...NONE, ...change }, ...status }),
  );
  return changeLine({ answers: new Map(all.map((each) => [each.id, each])) });
}

describe("changeLine", () => {
  test("returns undefined without a ring change", () => {
    expect(lineOf([{}, {}])).toBeUndefined();
  });

  test.each([
    ["estimates by the slots received, not those compared", [600], "60 % copied, about 8 s left"],
    ["estimates by the slowest node", [900, 500], "70 % copied, about 11 s left"],
    ["gives no time at the start", [20], "2 % copied"],
    ["gives no time near the end", [950], "95 % copied"],
  ])("%s", (_, received, text) => {
    const changes = received.map((slotsReceived) => ({ ...JOIN, slotsDone: 20, slotsReceived }));

    expect(lineOf([{}, ...changes])).toBe(`CHANGING: still serving, adding n1; ${text}`);
  });

  test("gives no figure before the new node has reported", () => {
    expect(lineOf([{ ...JOIN, slotsReceived: 700, waitingFor: [N1] }])).toContain("; preparing;");
  });

  test("reports an enacted change until every node is safe", () => {
    const line = "CHANGING: still serving, adding n1; comparing copies";

    expect(lineOf([{ ...ENACTED, phase: "settling", waitingFor: [N1] }], DEGRADED)).toBe(
      `${line}; waiting for n1`,
    );
    expect(lineOf([ENACTED], DEGRADED)).toBe(line);
    expect(lineOf([ENACTED])).toBeUndefined();
  });

  test.each<[string, Partial<ChangeStatus>, Partial<NodeStatus>]>([
    ["a restart", { phase: "settling" }, DEGRADED],
    ["an outage", {}, { isSafe: false, verdict: "UNAVAILABLE: x" }],
    ["a death", {}, { members: [{ id: "n2", ringState: "active", liveness: "dead" } as MemberStatus] }],
  ])("reports no planned change after %s", (_, change, status) => {
    expect(lineOf([{ ...JOIN, slotsReceived: 20, ...change }], status)).toBe("COPYING to n0: 2 % copied");
  });
});
