import { describe, expect, test } from "vitest";
import { History } from "../../../src/dashboard/history.ts";
import {
  type JournalEntry,
  type NodeReport,
  parseReport,
  type Sample,
} from "../../../src/dashboard/node-and-cluster-reports.ts";
import { sampleWith } from "./samples.ts";

function reportOf(id: string, samples: readonly Sample[], journal: readonly JournalEntry[] = []): NodeReport {
  return { ...parseReport(JSON.stringify({ id }))!, samples, journal };
}

const dead = (atMs: number): JournalEntry => ({ atMs, member: "n3", what: "is dead", degree: "bad" });

describe("History", () => {
  test("makes one line of what several nodes saw at about the same time", () => {
    const history = new History();

    history.add({
      isWhole: true,
      nodes: [reportOf("n1", [], [dead(2_000), dead(90_000)]), reportOf("n2", [], [dead(1_500)])],
    });

    expect(history.lines.map(({ atMs, by }) => [atMs, by])).toEqual([
      [90_000, ["n1"]],
      [1_500, ["n2", "n1"]],
    ]);
  });

  test("keeps a second death that follows the first within seconds", () => {
    const history = new History();
    const joined = (atMs: number) => ({ ...dead(atMs), what: "joined the ring", degree: "good" }) as const;
    const [n1, n2] = [
      [dead(1_000), joined(3_000), dead(5_000)],
      [dead(1_100), joined(2_900), dead(5_100)],
    ];

    history.add({ isWhole: true, nodes: [reportOf("n1", [], n1), reportOf("n2", [], n2)] });

    expect(history.lines.map(({ atMs, by }) => [atMs, by.length])).toEqual([
      [5_000, 2],
      [2_900, 2],
      [1_000, 2],
    ]);
  });

  test("keeps two deaths apart that different nodes saw, if the member was alive between them", () => {
    const history = new History();
    const alive = { ...dead(3_000), what: "is alive", degree: "good" } as const;
    history.add({ isWhole: true, nodes: [reportOf("n1", [], [dead(1_000), alive])] });

    history.add({ isWhole: false, nodes: [reportOf("n2", [], [dead(5_000)])] });

    expect(history.lines.map(({ what }) => what)).toEqual(["is dead", "is alive", "is dead"]);
  });

  test("names the reporting node in an event about that node itself", () => {
    const history = new History();

    history.add({
      isWhole: true,
      nodes: [reportOf("n1", [], [{ atMs: 1, member: "", what: "started", degree: "news" }])],
    });

    expect(history.lines).toMatchObject([{ member: "n1", what: "started" }]);
  });

  test("adds up the nodes' samples of one time, and leaves out a time of which some have not told", () => {
    const history = new History();

    history.add({
      isWhole: true,
      nodes: [
        reportOf("n1", [sampleWith({ atMs: 3_010, calls: 1 }), sampleWith({ atMs: 6_010, calls: 2 })]),
        reportOf("n2", [sampleWith({ atMs: 3_090, calls: 10 })]),
      ],
    });
    expect(history.ofAll().map(({ calls }) => calls)).toEqual([11]);

    history.add({ isWhole: false, nodes: [reportOf("n2", [sampleWith({ atMs: 6_090, calls: 20 })])] });
    expect(history.ofAll().map(({ calls }) => calls)).toEqual([11, 22]);
  });

  test("counts nothing twice when a node repeats its history after a recovery", () => {
    const history = new History();
    const [first, second] = [sampleWith({ atMs: 3_000, calls: 1 }), sampleWith({ atMs: 6_000, calls: 2 })];
    history.add({ isWhole: true, nodes: [reportOf("n2", [first], [dead(1)])] });

    history.add({ isWhole: false, nodes: [reportOf("n2", [first, second], [dead(1)])] });

    expect(history.ofAll().map(({ calls }) => calls)).toEqual([1, 2]);
    expect(history.lines).toHaveLength(1);
  });

  test("begins anew with an answer that has all there is", () => {
    const history = new History();
    history.add({ isWhole: true, nodes: [reportOf("n1", [sampleWith({})], [dead(1)])] });

    history.add({ isWhole: true, nodes: [reportOf("n1", [sampleWith({})], [dead(1)])] });

    expect([history.of("n1").length, history.lines.length]).toEqual([1, 1]);
  });
});
