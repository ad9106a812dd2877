// Compares the printed members table and health summary with the expected text.

import { describe, expect, test } from "vitest";
import type { MemberId, RingId } from "../../../../src/base/ids.ts";
import type { ClusterView } from "../../../../src/cli/output/fetch-cluster-status.ts";
import { renderMembers, renderVerdict } from "../../../../src/cli/output/members-table.ts";
import type { MemberStatus, NodeStatus } from "../../../../src/core/status.ts";
import { aStatus } from "../../server/fakes.ts";

function member(id: string, patch: Partial<MemberStatus> = {}): MemberStatus {
  return {
    id: id as MemberId,
    address: `127.0.0.1:740${id.at(-1)}`,
    zone: "",
    weight: 1,
    liveness: "alive",
    ringState: "active",
    isReachable: true,
    isSettled: true,
    slotsOwned: 8192,
    slotsReplicated: 16384,
    share: 0.5,
    shareIdeal: 0.5,
    ...patch,
  };
}

function status(id: string, members: readonly MemberStatus[], patch: Partial<NodeStatus> = {}): NodeStatus {
  return {
    ...aStatus(),
    id: id as MemberId,
    address: "127.0.0.1:7401",
    ringId: "0123456789abcdef" as RingId,
    replicas: 3,
    uptimeMs: 4200,
    verdict: "SAFE: every slot has all its copies",
    members,
    store: {
      entries: 12345,
      tombstones: 0,
      bytes: 1536,
      bytesMax: 268435456,
      evictionsTotal: 0,
      expirationsTotal: 0,
    },
    ...patch,
  };
}

function viewOf(asked: NodeStatus, ...others: NodeStatus[]): ClusterView {
  return { asked, answers: new Map([asked, ...others].map((answer) => [answer.id, answer])) };
}

describe("renderMembers", () => {
  test("shows each member with its own figures, and a dash for what a silent one did not tell", () => {
    const members = [member("node-1", { zone: "a" }), member("node-2", { liveness: "dead" })];
    const unsafe = { isSafe: false, verdict: "DEGRADED: 16384 slots lack a copy" };
    const traffic = { callsPerSecond: 1_234.4, hitRatio: 0.875, p50Ms: 0.1, p99Ms: 2.34 };

    const lines = renderMembers(viewOf(status("node-1", members, { ...unsafe, traffic })));

    expect(lines).toEqual([
      "node    state   zone  slots  copies   share    keys               memory  calls/s    hits     p99  uptime  address",
      "node-1  active  a     8,192  16,384  50.0 %  12,345  1.5 KiB / 256.0 MiB    1,234  87.5 %  2.3 ms   4.2 s  127.0.0.1:7401",
      "node-2  dead    -     8,192  16,384  50.0 %       -                    -        -       -       -       -  127.0.0.1:7402",
      "",
      "capacity 256.0 MiB",
      "DEGRADED: 16384 slots lack a copy",
    ]);
  });

  test("adds the processes of a local cluster, with those that are no members", () => {
    const view = {
      ...viewOf(status("node-1", [member("node-1")])),
      processes: new Map([
        ["node-1", { pid: 17, state: "paused" }],
        ["node-2", { pid: undefined, state: "gone" }],
      ] as const),
    };

    const [, first, second] = renderMembers(view);

    expect(first).toMatch(/^node-1 {2}paused .* 17$/);
    expect(second).toBe("node-2  stopped");
  });

  test("lists each node's build during an upgrade", () => {
    const members = [
      member("node-1", { build: "0.2.0+abc" }),
      member("node-2"),
      member("node-3"),
      member("node-4", { liveness: "dead", isReachable: false }),
      member("node-5", { build: "0.2.0+abc" }),
    ];

    const lines = renderMembers(viewOf(status("node-1", members)));

    expect(lines.slice(-2, -1)).toEqual([
      "BUILDS: node-1, node-5 on 0.2.0+abc; node-2, node-3 on an unknown build",
    ]);
  });

  test("omits the builds when all are equal or none is reported", () => {
    const build = "0.2.0+abc";
    const same = status("node-1", [member("node-1", { build }), member("node-2", { build })]);

    expect(renderMembers(viewOf(same))).toHaveLength(6);
    expect(renderMembers(viewOf(status("node-1", [member("node-1"), member("node-2")])))).toHaveLength(6);
  });

  test("leaves out members that left or were evicted", () => {
    const members = [member("node-1"), member("node-2", { ringState: "left" })];

    expect(renderMembers(viewOf(status("node-1", members))).join("\n")).not.toContain("node-2");
  });

  test.each([
    ["warming", { ringState: "warming" }],
    ["suspect", { liveness: "suspect" }],
    ["filling", { isSettled: false }],
    ["joining", { ringState: "joining" }],
    ["leaving", { ringState: "leaving" }],
  ] as const)("prints the state %s for a member in that state", (word, patch) => {
    const [, line] = renderMembers(viewOf(status("node-1", [member("node-1", patch)])));

    expect(line?.split(/ +/)[1]).toBe(word);
  });
});

describe("renderVerdict", () => {
  test("returns the worse verdict when any node does not report SAFE", () => {
    const members = [member("node-1"), member("node-2")];
    const doubter = status("node-2", members, { isSafe: false, verdict: "7 slots are being filled" });

    expect(renderVerdict(viewOf(status("node-1", members), doubter))).toBe(
      "DEGRADED: 7 slots are being filled (as node-2 sees it)",
    );
    expect(renderVerdict(viewOf(status("node-1", members)))).toBe("SAFE: every slot has all its copies");
  });
});

test("renderVerdict prefers one node's UNAVAILABLE to another's DEGRADED, and paints it red", () => {
  const asked = status("n1", [], { isSafe: false, verdict: "DEGRADED: n3 is suspect" });
  const other = status("n2", [], { isSafe: false, verdict: "UNAVAILABLE: writes fail" });

  const line = renderVerdict(
    { asked, answers: new Map([["n2", other]]) },
    (color, text) => `${color} ${text}`,
  );

  expect(line).toBe("red UNAVAILABLE: writes fail (as n2 sees it)");
});

test.each([100, 80, 60])(
  "renderMembers fits %i columns, and keeps the keys and the whole verdict",
  (width) => {
    const verdict = `DEGRADED: ${"node-2 has 12 writes, ".repeat(9)}and that is all`;
    const asked = status("node-1", [member("node-1"), member("node-2")], { isSafe: false, verdict });

    const lines = renderMembers(viewOf(asked), undefined, width);

    expect(lines.filter((line) => line.length > width || line.endsWith(" 12"))).toEqual([]);
    expect(lines[1]).toContain("12,345");
    expect(lines.join("\n").replaceAll("\n  ", " ")).toContain(verdict);
  },
);

test("renderMembers names a slow node and a duplicate name", () => {
  const members = [
    member("n1"),
    member("n2", { slowRoundTripMs: 400 }),
    member("n3", { duplicateAddress: "old:1" }),
  ];

  expect(renderMembers(viewOf(status("n1", members, { copiesMin: 3 }))).join("\n")).toMatch(
    /^SLOW: n2 .*400 ms\nDUPLICATE: .* n3.*old:1/m,
  );
});
