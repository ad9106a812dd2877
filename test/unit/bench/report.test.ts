// How `npm run bench -- report` turns rounds into tables, and puts them into the manual.

import { readFileSync } from "node:fs";
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import type { Caller } from "../../../bench/report/caller.ts";
import { type Application, type Comparison, compare, type Turn } from "../../../bench/report/comparison.ts";
import { costSummary, costTable } from "../../../bench/report/cost-table.ts";
import { eachRound, failedOf, percent, spread } from "../../../bench/report/figures.ts";
import { renderMarkdown, withBlock, withSummary } from "../../../bench/report/markdown.ts";
import { alternate, MAIN_SIDES, noRuns } from "../../../bench/report/method.ts";
import { offerTwiceCapacity } from "../../../bench/report/overload/goodput.ts";
import { SUMMARY_LABELS } from "../../../bench/report/summary.ts";
import { TABLE_NAMES } from "../../../bench/report/table-process.ts";
import { jobTable } from "../../../bench/report/tables/job.ts";
import { joinTable } from "../../../bench/report/tables/join.ts";
import { killTable } from "../../../bench/report/tables/kill.ts";
import { warmUp } from "../../../bench/report/warm-up.ts";
import type { FailoverResult } from "../../../src/benchmarks/failover.ts";
import type { Pace } from "../../../src/benchmarks/load/load-driver.ts";

const block = (name: string, text: string): string =>
  `<!-- report:${name} -->\n${text}\n<!-- /report:${name} -->\n`;

beforeEach(() => {
  for (const method of ["log", "error"] as const) vi.spyOn(console, method).mockReturnValue();
  return () => vi.restoreAllMocks();
});

test("renderMarkdown puts the note below the table", () => {
  expect(renderMarkdown({ head: ["a", "b"], rows: [["1", "2"]], note: "Note." })).toBe(
    "| a | b |\n|---|---|\n| 1 | 2 |\n\nNote.",
  );
});

describe("withBlock", () => {
  test("replaces only the named block", () => {
    const page = (text: string): string => `Before\n${block("a", "kept")}${block("b", text)}After\n`;

    expect(withBlock(page("old\nlines"), { name: "b", text: "$& new" })).toBe(page("$& new"));
  });

  test.each(["", "<!-- report:a -->", "<!-- /report:a --><!-- report:a -->"])(
    "refuses the page '%s'",
    (page) => {
      expect(() => withBlock(page, { name: "a", text: "" })).toThrow("needs <!-- report:a -->");
    },
  );
});

test("withSummary replaces rows by their label, keeps those of other tables in order, and drops unknown ones", () => {
  const { kill, get, set } = SUMMARY_LABELS;
  const before = block("summary", `| outdated | 1 |\n| ${set} | kept |\n| ${get} | old |`);

  const after = withSummary(before, [
    [get, "new"],
    [kill, "added"],
  ]);

  expect(after).toContain(`---|\n| ${kill} | added |\n| ${get} | new |\n| ${set} | kept |\n<!--`);
  expect(withSummary(after, [])).toBe(after);
});

test("the manual has a place for everything that the report writes", () => {
  const [page, readme] = [readFileSync("docs/performance.md", "utf8"), readFileSync("README.md", "utf8")];

  for (const name of ["setup", ...TABLE_NAMES])
    expect(withBlock(page, { name, text: "NEW" })).toContain("NEW");
  for (const name of ["setup", "summary"]) expect(withBlock(readme, { name, text: "NEW" })).toContain("NEW");
  expect(withSummary(readme, [])).toBe(readme);
});

test.each([
  [[60, 41, 42.4], "42 (41–60)"],
  [[0.0512, 12_345, 2], "2.0 (0.051–12,300)"],
  [[0, undefined, 0], "0"],
  [[undefined], "aborted"],
])("spread formats %j as %s", (runs, text) => {
  expect(spread(runs, Number)).toBe(text);
});

test("eachRound shows every round exactly, also an aborted one", () => {
  expect(eachRound([0, 1_204, undefined], Number)).toBe("0 / 1,204 / aborted");
});

test("failedOf gives the range of the calls when the rounds differ", () => {
  const runs = [{ failed: 0, calls: 16_002 }, undefined, { failed: 16_015, calls: 16_015 }];

  expect(failedOf(runs)).toBe("0 / aborted / 16,015 of 16,002–16,015");
});

test.each([
  ["failedOf", "16015 of 16002", () => failedOf([{ failed: 16_015, calls: 16_002 }])],
  ["percent", "138 of 100", () => percent(138, { of: 100 })],
  ["percent", "NaN", () => percent(0, { of: 0 })],
  ["spread", "-1", () => spread([5, -1, 7], Number)],
  ["eachRound", "NaN", () => eachRound([Number.NaN], Number)],
])("%s refuses the impossible figure %s", (_, figure, format) => {
  expect(format).toThrow(`Impossible figure ${figure}:`);
});

test("killTable blames the kill only for rounds that were not overloaded before it", () => {
  const run = (failed: number, wasOverloaded = false): FailoverResult => ({
    ...{ name: "", calls: 100, failed, disturbedMs: failed, p50Ms: 1, p999Ms: 1, maxMs: 10 + failed },
    warmUp: { calls: 200, failed: wasOverloaded ? 190 : 0 },
    wasOverloaded,
  });

  const { rows, summary } = killTable({
    Ringhold: [run(0), run(1)],
    port: [run(100, true), run(0)],
    "port-unordered": [run(0), undefined],
    "port-cluster": [run(100, true), run(100, true)],
    Valkey: [run(10), run(20)],
  });

  const overloaded = "overloaded before the kill";
  expect(rows[1]).toEqual(["Redis port", "190 / 0 of 200", `0 of 100; otherwise ${overloaded}`, "10", "0"]);
  expect(rows[3]?.slice(2)).toEqual([overloaded, "", ""]);
  expect(summary).toEqual([[SUMMARY_LABELS.kill, "1", "30"]]);
});

test("killTable gives the README no figure of a side whose round was overloaded or aborted", () => {
  const overloaded: FailoverResult = {
    ...{ name: "", calls: 100, failed: 100, disturbedMs: 1, p50Ms: 1, p999Ms: 1, maxMs: 1 },
    ...{ warmUp: { calls: 200, failed: 190 }, wasOverloaded: true },
  };

  const { summary } = killTable({
    ...noRuns(),
    "port-cluster": [],
    Ringhold: [overloaded],
    Valkey: [undefined],
  });

  expect(summary).toEqual([[SUMMARY_LABELS.kill, "overloaded before the kill", "aborted"]]);
});

test("joinTable compares copies a second and gives each side's p99, although one side moves more", () => {
  const run = (copies: number, seconds: number, p99Ms: number) => ({
    ...{ copies, seconds, copiesPerSecond: copies / seconds, p99Ms },
    ...{ failed: 0, calls: 1, lost: 0, startSeconds: 0, beforeP99Ms: 1, maxMs: 99 },
  });

  const { rows, summary } = joinTable(
    new Map([
      ["add", { ...noRuns(), Ringhold: [run(750, 3, 24)], Valkey: [run(250, 0.5, 48)] }],
      ["replace", { ...noRuns(), Ringhold: [run(900, 3, 99)], Valkey: [run(300, 0.5, 99)] }],
    ]),
    1,
  );

  expect(rows.map((row) => row.slice(0, 3).join())).toEqual([
    "one node joins,Ringhold,250",
    "one node joins,Valkey,500",
    "all nodes are replaced,Ringhold,300",
    "all nodes are replaced,Valkey,600",
  ]);
  expect(summary).toEqual([[SUMMARY_LABELS.join, "24 ms", "48 ms"]]);
});

test("jobTable gives the medians beside the job of sets to the README, and names failed batches", () => {
  const run = (p50Ms: number, failedBatches = 0) => ({
    ...{ p50Ms, p99Ms: 10 * p50Ms, failed: 0, calls: 5 },
    ...{ keysPerSecond: 100, failedBatches },
  });

  const { rows, summary } = jobTable(
    new Map([
      ["documents", { ...noRuns(), Ringhold: [run(9, 2)], Valkey: [run(8)] }],
      ["sets", { ...noRuns(), Ringhold: [run(2), run(7), run(3)], Valkey: [run(1)] }],
    ]),
  );

  expect(rows[0]).toEqual(["documents", "Ringhold", "0 of 5", "9.0", "90", "100; 2 batches failed"]);
  expect(summary).toEqual([[SUMMARY_LABELS.job, "30 ms", "10 ms"]]);
});

describe("offerTwiceCapacity", () => {
  /** Loads a cache that serves 100 calls a second in a closed loop, and `serve(rate)` in an open one. */
  const offerTo = (serve: (rate: number) => number) => {
    const run = async ({ ms = 0, rate }: Pace) => ({
      calls: ((rate ?? 100) * ms) / 1_000,
      operations: ((rate === undefined ? 100 : serve(rate)) * ms) / 1_000,
      lastSuccessMs: ms,
    });
    return offerTwiceCapacity([{ run } as Caller], 1);
  };

  test("raises the capacity and the offer when the closed loop underestimated them", async () => {
    const result = await offerTo((rate) => (rate <= 200 ? 138 : 120));

    expect(result).toMatchObject({ capacity: 138, goodput: 120, reports: [{ calls: 2 * 138 * 5 }] });
  });

  test("keeps the capacity when the cache collapses", async () => {
    expect(await offerTo(() => 14)).toMatchObject({ capacity: 100, goodput: 14 });
  });

  test("rejects when no offer overloads the cache", async () => {
    await expect(offerTo((rate) => rate)).rejects.toThrow("still rises");
  });
});

test("compare ranks two rows correctly while the machine slows down", async () => {
  let speed = 1;
  const application = (rate: number): Application => ({
    ask: async () => {
      speed *= 0.95;
      return { rate: rate * speed, appMicros: 1, serverMicros: 1, failed: 0 };
    },
    stop: async () => {},
  });
  const own = new Map(Object.entries({ usual: application(100), faster: application(110) }));
  const plan = { rounds: 3, turn: { ms: 1, callers: 1 }, stepMs: { own: 1, peer: 1 } };

  const [usual, faster] = await compare({ own, peer: application(500) }, { ...plan, side: "Ringhold" });

  expect(faster!.own.runs[1]!.rate).toBeGreaterThan(usual!.own.runs[1]!.rate);
  expect(faster!.peer).toEqual(usual!.peer);
});

describe("A comparison of costs", () => {
  const turn = (rate: number, failed = 0): Turn => ({ rate, failed, appMicros: 10, serverMicros: 20 });
  const peer = { runs: [turn(100), turn(400), turn(200)] };
  const slow: Comparison = {
    title: "slow",
    side: "Ringhold",
    own: { runs: [turn(50), turn(40, 7), turn(60)] },
    peer,
  };
  const warmUp = { isLevel: false, failed: 2, rates: [] };
  const rising: Comparison = { title: "rising", side: "Ringhold", own: { ...peer, warmUp }, peer };
  const atPort: Comparison = {
    title: "rising",
    side: "port",
    own: { runs: [turn(10), turn(20), undefined] },
    peer: { runs: [turn(100), turn(100), turn(100)] },
  };

  test("divides the rates within each round, and lists failed calls", () => {
    expect(costTable("calls", [slow])).toMatchObject({
      rows: [["slow", "50 (40–60)", "0.30 (0.10–0.50)", "10 + 20", "10 + 20"]],
      note: "Failed: 0 / 7 / 0 on Ringhold (slow).",
    });
  });

  test("adds a column for the Redis port, relative to the turns of Valkey beside it", () => {
    const { rows } = costTable("calls", [slow, rising, atPort]);

    expect(rows.map((row) => row.at(-1))).toEqual(["", "0.20 (0.10–0.20)"]);
  });

  test("notes a warm-up that had failed calls or did not end level", () => {
    const { note } = costTable("calls", [rising]);

    expect(note).toContain("2 in the warm-up of Ringhold (rising)");
    expect(note).toContain("Not level after the warm-up: Ringhold (rising).");
  });

  test("is summarized by the SDK's ratio to the turns of Valkey beside it, unless a run was aborted", () => {
    const aborted: Comparison = { ...slow, own: atPort.own };
    const { get } = SUMMARY_LABELS;

    expect(costSummary("get", "slow", [rising, slow])).toEqual([get, "0.30×", "1×"]);
    expect(costSummary("get", "rising", [atPort, rising])).toEqual([get, "1.0× (still rising)", "1×"]);
    expect(costSummary("get", "slow", [aborted])).toEqual([get, "aborted", "1×"]);
  });
});

describe("warmUp", () => {
  const side = (rateAt: (step: number) => number) => {
    let step = 0;
    return async () => ({ rate: rateAt(step++), failed: 1 });
  };

  test("goes on through a pause of the rise, and keeps a level side busy until the other is level", async () => {
    const rise = [50, 90, 105, 110, 95, 135, 160, 160, 130, 150, 185, 185, 190, 210];

    const [slow, quick] = await warmUp([side((step) => rise[step] ?? 210), side(() => 500)]);

    expect(slow!.isLevel).toBe(true);
    expect(slow!.rates.slice(-4)).toEqual([210, 210, 210, 210]);
    expect(quick!.rates).toHaveLength(slow!.rates.length);
  });

  test("ends after 28 steps if the rate keeps rising, and counts the failed calls", async () => {
    expect(await warmUp([side((step) => 100 * 1.1 ** step)])).toMatchObject([{ isLevel: false, failed: 28 }]);
  });
});

test("alternate goes on after a run that throws, and sets the exit code", async () => {
  const { exitCode } = process;
  onTestFinished(() => {
    process.exitCode = exitCode;
  });
  let count = 0;

  const runs = await alternate(MAIN_SIDES, { title: "a", rounds: 2 }, async () =>
    ++count === 2 ? Promise.reject(new Error("No port")) : count,
  );

  expect(runs).toEqual({ ...noRuns(), Ringhold: [1, 3], Valkey: [undefined, 4] });
  expect(process.exitCode).toBe(1);
});
