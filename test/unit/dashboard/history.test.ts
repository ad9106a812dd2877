import { describe, expect, test } from "vitest";
import { History } from "../../../src/dashboard/history.ts";
import {
  type NodeReport,
  parseReport,
  type Sample,
} from "../../../src/dashboard/node-and-cluster-reports.ts";
import { sampleWith } from "./samples.ts";

function reportOf(id: string, samples: readonly Sample[]): NodeReport {
  return { ...parseReport(JSON.stringify({ id }))!, samples };
}

describe("History", () => {
  test("adds up the nodes' samples of one time, and leaves out a time of which some have not told", () => {
    const history = new History();

    history.add({
      isWhole: true,
      silentNodes: [],
      nodes: [
        reportOf("n1", [sampleWith({ atMs: 3_010, calls: 1 }), sampleWith({ atMs: 6_010, calls: 2 })]),
        reportOf("n2", [sampleWith({ atMs: 3_090, calls: 10 })]),
      ],
    });
    expect(history.ofAll().map(({ calls }) => calls)).toEqual([11]);

    history.add({
      isWhole: false,
      silentNodes: [],
      nodes: [reportOf("n2", [sampleWith({ atMs: 6_090, calls: 20 })])],
    });
    expect(history.ofAll().map(({ calls }) => calls)).toEqual([11, 22]);
  });

  test("counts nothing twice when a node repeats its history after a recovery", () => {
    const history = new History();
    const [first, second] = [sampleWith({ atMs: 3_000, calls: 1 }), sampleWith({ atMs: 6_000, calls: 2 })];
    history.add({ isWhole: true, silentNodes: [], nodes: [reportOf("n2", [first])] });

    history.add({ isWhole: false, silentNodes: [], nodes: [reportOf("n2", [first, second])] });

    expect(history.ofAll().map(({ calls }) => calls)).toEqual([1, 2]);
  });

  test("begins anew with an answer that has all there is", () => {
    const history = new History();
    history.add({ isWhole: true, silentNodes: [], nodes: [reportOf("n1", [sampleWith({})])] });

    history.add({ isWhole: true, silentNodes: [], nodes: [reportOf("n1", [sampleWith({})])] });

    expect(history.of("n1")).toHaveLength(1);
  });
});
