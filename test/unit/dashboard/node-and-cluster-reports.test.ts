import { describe, expect, test } from "vitest";
import {
  JOURNAL_MAX,
  type NodeReport,
  packReport,
  parseReport,
} from "../../../src/dashboard/node-and-cluster-reports.ts";
import { sampleWith } from "./samples.ts";

const REPORT: NodeReport = {
  id: "n1",
  untilMs: 5.5,
  uptimeMs: 4,
  isSafe: true,
  verdict: "SAFE",
  safeSinceMs: 3,
  keys: 2,
  slotsDone: 1,
  slotsTotal: 2,
  slotsReceived: 2,
  keysInTransit: 1,
  copyingMs: 3,
  boundsMs: [1, 2],
  samples: [sampleWith({ calls: 3, times: [1, 2, 0] })],
  journal: [{ atMs: 1, member: "n2", what: "is dead", degree: "bad" }],
  liveBytes: 6,
  bytesMax: 7,
  recentReads: 8.5,
  busiest: [["<b>", 0.5]],
  otherReads: [3, 1],
  prefixes: [{ prefix: "user:", keys: 3, bytes: 4 }],
  largest: [["a".repeat(1_024), 9]],
};

describe("parseReport", () => {
  test("reads what packReport wrote", () => {
    expect(parseReport(packReport(REPORT))).toEqual(REPORT);
  });

  test("returns a well-formed report for malformed input", () => {
    const odd = { id: "n1", uptimeMs: "long", samples: [[1, "x"], 7], journal: new Array(5_000).fill(null) };

    const report = parseReport(JSON.stringify(odd))!;

    expect(report).toMatchObject({ uptimeMs: 0, verdict: "", busiest: [] });
    expect(report.samples.map(({ atMs, ms, times }) => [atMs, ms, times])).toEqual([
      [1, 0, []],
      [0, 0, []],
    ]);
    expect(report.journal).toHaveLength(JOURNAL_MAX);
  });

  test.each(["", "{", "null", "[]", "7", '{"id":7}'])("takes %j for no report", (text) => {
    expect(parseReport(text)).toBeUndefined();
  });
});
