// How `npm run bench -- report` turns rounds into tables, and puts them into the manual.

import { readFileSync } from "node:fs";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Comparison, Turn } from "../../../bench/report/comparison.ts";
import { costSummary, costTable } from "../../../bench/report/cost-table.ts";
import { eachRound, failedOf, spread } from "../../../bench/report/figures.ts";
import { renderMarkdown, withBlock, withSummary } from "../../../bench/report/markdown.ts";
import { alternate, MAIN_SIDES, noRuns } from "../../../bench/report/method.ts";
import { SUMMARY_LABELS, SUMMARY_NOTE } from "../../../bench/report/summary.ts";
import { TABLE_NAMES } from "../../../bench/report/table.ts";
import { warmUp } from "../../../bench/report/warm-up.ts";

const block = (name: string, text: string): string =>
  `<!-- report:${name} -->\n${text}\n<!-- /report:${name} -->\n`;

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

  expect(after).toContain(
    `---|\n| ${kill} | added |\n| ${get} | new |\n| ${set} | kept |\n\n${SUMMARY_NOTE}\n<!--`,
  );
  expect(withSummary(after, [])).toBe(after);
});

test("the manual has a place for everything that the report writes", () => {
  const [page, readme] = [readFileSync("docs/performance.md", "utf8"), readFileSync("README.md", "utf8")];

  for (const name of ["setup", ...TABLE_NAMES])
    expect(withBlock(page, { name, text: "NEW" })).toContain("NEW");
  for (const name of ["setup", "summary"]) expect(withBlock(readme, { name, text: "NEW" })).toContain("NEW");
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

test("failedOf gives the failed calls of every round with their denominator", () => {
  const runs = [{ failed: 0, calls: 14_010 }, undefined, { failed: 3, calls: 14_002 }];

  expect(failedOf(runs)).toBe("0 / aborted / 3 of 14,010");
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

  test("is summarized by each side's medians, unless a run was aborted", () => {
    expect(costSummary("get", "rising", [slow, rising, atPort])).toEqual([
      SUMMARY_LABELS.get,
      "200/s, 30 µs (still rising)",
      "aborted",
      "",
      "200/s, 30 µs",
    ]);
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
  for (const method of ["log", "error"] as const) vi.spyOn(console, method).mockReturnValue();
  onTestFinished(() => {
    process.exitCode = exitCode;
    vi.restoreAllMocks();
  });
  let count = 0;

  const runs = await alternate(MAIN_SIDES, { title: "a", rounds: 2 }, async () =>
    ++count === 2 ? Promise.reject(new Error("No port")) : count,
  );

  expect(runs).toEqual({ ...noRuns(), Ringhold: [1, 3], Valkey: [undefined, 4] });
  expect(process.exitCode).toBe(1);
});
