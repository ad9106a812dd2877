import { beforeEach, describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { ClusterView } from "../../../../src/core/cluster/cluster-view.ts";
import type { ReportMessage } from "../../../../src/core/messages/node-info.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import type { NodeStatus } from "../../../../src/core/status.ts";
import {
  type ClusterReport,
  packReport,
  parseReport,
} from "../../../../src/dashboard/node-and-cluster-reports.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { type ClusterReportPorts, ClusterReports } from "../../../../src/server/dashboard/cluster-report.ts";
import { sampleWith } from "../../dashboard/samples.ts";

const IDS = ["n1", "n2", "n3", "n4"] as MemberId[];
/** The member whose connections are down. Member n4 is dead. */
const MUTE = "n3" as MemberId;

let nowMs: number;
let hasSamples: boolean;
let members: { readonly id: MemberId; liveness: string }[];
let asked: { readonly to: MemberId; readonly message: ReportMessage }[];
let ports: ClusterReportPorts;
let reports: ClusterReports;

const reportOf = (id: string, sinceMs: number) => ({
  ...parseReport(JSON.stringify({ id, untilMs: nowMs }))!,
  samples: hasSamples ? [sampleWith({ atMs: nowMs, calls: sinceMs })] : [],
});

beforeEach(() => {
  nowMs = 10_000;
  asked = [];
  hasSamples = true;
  members = IDS.map((id) => ({ id, liveness: id === "n4" ? "dead" : "alive" }));
  const status = { id: "n1", members, isSafe: true, change: { phase: "none" } } as unknown as NodeStatus;
  ports = {
    status: () => status,
    view: {} as ClusterView,
    own: (sinceMs) => reportOf("n1", sinceMs),
    nowMs: () => nowMs,
    tell: (to, message) => {
      if (to === MUTE) return false;
      asked.push({ to, message });
      return true;
    },
  };
  reports = new ClusterReports(ports);
});

async function since(round: number): Promise<ClusterReport> {
  return JSON.parse(await reports.since(round)) as ClusterReport;
}

/** Delivers n2's reply to the latest report request. `name` is the node name inside the report. */
function answer(name = "n2"): void {
  const { message } = asked.at(-1)!;
  if (message.kind !== "askReport") throw new Error("it was not asked");
  const text = Buffer.from(packReport(reportOf(name, message.sinceMs)));
  reports.onPeerMessage(IDS[1]!, { kind: "report", text });
}

describe("ClusterReports", () => {
  test("since queries each live member once for concurrent requests, and none before the first", async () => {
    expect(asked).toEqual([]);

    const pages = [since(0), since(0), since(0)];
    answer();
    const answers = await Promise.all(pages);

    expect(asked.map(({ to }) => to)).toEqual(["n2"]);
    for (const { isWhole, nodes } of answers)
      expect([isWhole, nodes.map(({ id }) => id)]).toEqual([true, ["n1", "n2"]]);
    await since(0);
    expect(asked).toHaveLength(1);
  });

  test("since counts each slot of a new member as moving and as lacking a copy while it settles", async () => {
    const hashes = await loadHashes();
    const ringOf = (ids: MemberId[]) =>
      Ring.build(
        ids.map((id) => ({ id, weight: 1, zone: "" })),
        ringParameters(3),
        hashes,
      );
    const ring = ringOf(IDS);
    const settling = IDS.map((id) => ({ id, liveness: "alive", isSettled: id !== "n4" }));
    reports = new ClusterReports({
      status: () => ({ id: "n1", members: settling, change: { phase: "settling" } }) as unknown as NodeStatus,
      view: { ring, previousRing: ringOf(IDS.slice(0, 3)), isUsable: () => true } as unknown as ClusterView,
      own: (sinceMs) => reportOf("n1", sinceMs),
      nowMs: () => nowMs,
      tell: () => false,
    });

    const { moves, lacking } = await since(0);

    const gained = ring.slotsReplicatedBy(IDS[3]!);
    expect(moves.map(({ from, to }) => `${from} ${to}`).sort()).toEqual(["n1 n4", "n2 n4", "n3 n4"]);
    expect(moves.reduce((sum, { slots }) => sum + slots, 0)).toBe(gained);
    expect(Object.values(lacking).reduce((sum, slots) => sum + slots)).toBe(gained);
  });

  test("since fetches and returns only the samples after the given round", async () => {
    const first = since(0);
    answer();
    const { round } = await first;
    nowMs += 1_000;

    const second = since(round);
    answer();
    const { isWhole, nodes } = await second;

    expect(asked.at(-1)!.message).toMatchObject({ sinceMs: 10_000 });
    expect(isWhole).toBe(false);
    expect(nodes.map(({ samples }) => samples.length)).toEqual([1, 1]);
    expect((await since(0)).nodes.map(({ samples }) => samples.length)).toEqual([2, 2]);
    expect(await since(99)).toMatchObject({ isWhole: true });
  });

  test("since waits for a change when the caller is up to date", async () => {
    const first = since(0);
    answer();
    const { round } = await first;
    hasSamples = false;
    let isAnswered = false;

    const next = since(round).finally(() => {
      isAnswered = true;
    });
    await new Promise(setImmediate);
    const before = isAnswered;
    nowMs += 1_000;
    members[1]!.liveness = "suspect";

    expect(before).toBe(false);
    expect((await next).members[1]?.liveness).toBe("suspect");
  });

  test("since lists a report under its sender's authenticated name", async () => {
    const report = since(0);
    answer("n1");

    expect((await report).nodes.map(({ id }) => id)).toEqual(["n1", "n2"]);
  });

  test("since omits a silent node, and counts its late reply once", async () => {
    const { nodes } = await since(0);
    expect(nodes.map(({ id }) => id)).toEqual(["n1"]);
    nowMs += 1_000;

    const next = since(0);
    answer();
    answer();

    expect((await next).nodes.map(({ id, samples }) => [id, samples.length])).toEqual([
      ["n1", 2],
      ["n2", 1],
    ]);
  });

  test("since keeps a silent node's last report for two rounds", async () => {
    const first = since(0);
    answer();
    await first;
    const seen: boolean[] = [];
    for (let round = 0; round < 3; round++) {
      nowMs += 1_000;
      seen.push((await since(0)).nodes.some(({ id }) => id === "n2"));
    }

    expect(seen).toEqual([true, true, false]);
  });

  test("since returns a silent node's samples to a caller that has missed them", async () => {
    const first = since(0);
    answer();
    await first;
    for (let round = 0; round < 3; round++) {
      nowMs += 1_000;
      await since(0);
    }

    expect((await since(0)).silentNodes).toMatchObject([{ id: "n2", samples: [{ atMs: 10_000 }] }]);
  });

  test("since returns everything for a round from before a restart", async () => {
    const { round } = await since(0);
    reports = new ClusterReports(ports);

    expect(await since(round)).toMatchObject({ isWhole: true, events: [] });
  });

  test("onPeerMessage answers askReport with this node's report", () => {
    reports.onPeerMessage(IDS[1]!, { kind: "askReport", sinceMs: 5 });

    expect(asked.map(({ to, message }) => [to, message.kind])).toEqual([["n2", "report"]]);
  });
});

test("ClusterReports delivers a slow node's samples in the round after its late reply", async () => {
  const { round } = await since(0);
  answer();
  nowMs += 1_000;

  const { nodes } = await since(round);

  expect(nodes.find(({ id }) => id === "n2")?.samples).toHaveLength(1);
});
