import { expect, test } from "vitest";
import type { MemberStatus } from "../../../src/core/status.ts";
import { verdictOf, warningsOf } from "../../../src/dashboard/health-banner.ts";
import {
  type ClusterReport,
  type NodeReport,
  parseReport,
} from "../../../src/dashboard/node-and-cluster-reports.ts";
import { stepsFor } from "../../../src/dashboard/operator-commands.ts";

const node = (parts: Partial<NodeReport>): NodeReport => ({
  ...parseReport('{"id":"n1"}')!,
  isSafe: true,
  verdict: "SAFE: every key has 3 copies",
  ...parts,
});

function clusterOf(
  nodes: readonly NodeReport[],
  {
    phase = "none",
    dead = [],
    replicas = 3,
    tolerates = "machine",
  }: Partial<Pick<ClusterReport, "phase" | "replicas" | "tolerates">> & { dead?: string[] } = {},
): ClusterReport {
  const members = dead.map(
    (id) => ({ id, liveness: "dead", ringState: "active" }) as unknown as MemberStatus,
  );
  return {
    self: "n1",
    nodes,
    members,
    phase,
    change: { phase, entering: [], going: dead },
    replicas,
    tolerates,
  } as unknown as ClusterReport;
}

test("verdictOf is safe since the last node is", () => {
  const nodes = [node({ safeSinceMs: 5 }), node({ id: "n2", safeSinceMs: 9 })];

  expect(verdictOf(clusterOf(nodes))).toMatchObject({ degree: "safe", sinceMs: 9 });
});

test("verdictOf returns an unsafe node's verdict, dated from the first node that became unsafe", () => {
  const verdict = "DEGRADED: 5 of 16384 slots lack a copy";
  const nodes = [
    node({}),
    ...["n2", "n3"].map((id, index) => node({ id, isSafe: false, verdict, safeSinceMs: 9 - index })),
  ];

  expect(verdictOf(clusterOf(nodes))).toMatchObject({
    degree: "degraded",
    sentence: `${verdict} (as n2 sees it)`,
    sinceMs: 8,
  });
});

test.each([
  [{ dead: ["n3"] }, "DEGRADED: x", "Start n3 again"],
  [{ dead: ["n3"], phase: "rehearsing" as const }, "DEGRADED: x", "Other nodes are copying the slots of n3"],
  [{ phase: "settling" as const }, "DEGRADED: x", "Slots are being copied"],
  [{}, "UNSAFE: every key has 1 copy", "Add nodes"],
  [{ replicas: 1 }, "UNSAFE: every key has 1 copy", "--replicas 3"],
])("verdictOf includes advice for %j %s", (facts, verdict, advice) => {
  expect(verdictOf(clusterOf([node({ isSafe: false, verdict })], facts))?.advice).toContain(advice);
});

test.each([
  ["zone", "safe", "If one zone fails"],
  ["machine", "safe", "If one machine fails"],
  ["process", "safe", "To survive the loss of a machine"],
  ["nothing", "fragile", "Every write needs both copies"],
] as const)("verdictOf promises no more than the ring tolerates: %s", (tolerates, degree, advice) => {
  const verdict = verdictOf(clusterOf([node({})], { tolerates }));

  expect(verdict).toMatchObject({ degree, advice: expect.stringContaining(advice) });
});

test("verdictOf puts one node's outage before the milder verdicts", () => {
  const nodes = [
    node({ isSafe: false, verdict: "DEGRADED: 5 of 16384 slots lack a copy", safeSinceMs: 1 }),
    node({
      id: "n2",
      isSafe: false,
      verdict: "UNAVAILABLE: writes fail; the cache continues",
      safeSinceMs: 7,
    }),
  ];

  expect(verdictOf(clusterOf(nodes, { dead: ["n3"] }))).toEqual({
    degree: "unavailable",
    sentence: "UNAVAILABLE: writes fail (as n2 sees it)",
    advice: "Next, the cache continues. Stop no node until this says SAFE.",
    sinceMs: 7,
  });
});

test("verdictOf returns undefined before any node has reported", () => {
  expect(verdictOf(clusterOf([]))).toBeUndefined();
});

test("stepsFor names the look at what would move first, in words that a shell takes as they are", () => {
  const members = [{ id: "n1", address: "10.0.0.1:7400" }] as unknown as MemberStatus[];
  const input = { member: "n1", value: "it's $(x)", members, isSecured: true, isUnavailable: false };

  expect(stepsFor({ ...input, change: "zone" }).map(({ command }) => command)).toEqual([
    "ringhold member set n1 --zone 'it'\\''s $(x)' --dry-run --server 10.0.0.1:7400 --secret-file FILE",
    "ringhold member set n1 --zone 'it'\\''s $(x)' --server 10.0.0.1:7400 --secret-file FILE",
  ]);
  expect(stepsFor({ ...input, change: "add" })[0]!.command).toContain("--simulate add");
});

test("stepsFor offers to remove a node by force only in an outage", () => {
  const members = [{ id: "n1", address: "10.0.0.1:7400" }] as unknown as MemberStatus[];
  const input = { change: "remove", member: "n2", value: "", members, isSecured: false } as const;
  const commands = (isUnavailable: boolean) =>
    stepsFor({ ...input, isUnavailable }).map((step) => step.command);

  expect(commands(false)).toEqual([
    "ringhold member remove n2 --dry-run --server 10.0.0.1:7400",
    "ringhold member remove n2 --server 10.0.0.1:7400",
  ]);
  expect(commands(true)).toEqual([
    ...commands(false),
    "ringhold member remove n2 --force --server 10.0.0.1:7400",
  ]);
});

test("verdictOf reports a planned change instead of a node's DEGRADED", () => {
  const report = clusterOf([node({ isSafe: false, verdict: "DEGRADED: x" })], { phase: "rehearsing" });

  expect(verdictOf(report)?.degree).toBe("changing");
});

test.each([
  [[400, undefined], "n2 is slow"],
  [[400, 400], "n1 is slow"],
  [[400], "n2 or n1 is slow"],
])("warningsOf turns n1's slow round trips %j into %j", (trips, text) => {
  const members = trips.map(
    (slowRoundTripMs, index) => ({ id: `n${index + 2}`, isReachable: true, slowRoundTripMs }) as MemberStatus,
  );

  expect(warningsOf({ self: "n1", members }).map((each) => each.split(":")[0])).toEqual([text]);
});
