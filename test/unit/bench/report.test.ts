// How `npm run bench -- report` turns rounds into tables, and puts them into the manual.

import { readFileSync } from "node:fs";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import type { Turn } from "../../../bench/lib/call-back-to-back.ts";
import { costSummary, costTable } from "../../../bench/report/cost-table.ts";
import { eachRound, spread } from "../../../bench/report/figures.ts";
import { renderMarkdown, withBlock, withSummary } from "../../../bench/report/markdown.ts";
import { alternate } from "../../../bench/report/method.ts";
import { SUMMARY_LABELS, TABLE_NAMES } from "../../../bench/report/table.ts";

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

describe("withSummary", () => {
  const page = (row: string): string => `| a | outside |\n${block("summary", `| a b | 1 | 2 |\n${row}`)}`;

  test("replaces only the summary's row with the same label", () => {
    expect(withSummary(page("| a | | |"), ["a", "3", "4"])).toBe(page("| a | 3 | 4 |"));
  });

  test("refuses an unknown label", () => {
    expect(() => withSummary(page(""), ["a", "3", "4"])).toThrow('no row "a"');
  });
});

test("the manual has a place for everything that the report writes", () => {
  const [page, readme] = [readFileSync("docs/performance.md", "utf8"), readFileSync("README.md", "utf8")];

  for (const name of ["setup", ...TABLE_NAMES])
    expect(withBlock(page, { name, text: "NEW" })).toContain("NEW");
  for (const label of Object.values(SUMMARY_LABELS))
    expect(withSummary(readme, [label, "NEW", ""])).toContain("NEW");
  expect(withBlock(readme, { name: "setup", text: "NEW" })).toContain("NEW");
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

describe("A comparison of costs", () => {
  const turn = (rate: number, failed = 0): Turn => ({ rate, failed, appMicros: 10, serverMicros: 20 });
  const Valkey = [turn(100), turn(400), turn(200)];
  const slow = { title: "slow", runs: { Ringhold: [turn(50), turn(40, 7), turn(60)], Valkey } };
  const level = { title: "level", runs: { Ringhold: Valkey, Valkey } };

  test("divides the rates within each round, and lists failed calls", () => {
    expect(costTable("calls", [slow])).toMatchObject({
      rows: [["slow", "50 (40–60)", "0.30 (0.10–0.50)", "10 + 20", "10 + 20"]],
      note: "Failed: 0 / 7 / 0 on Ringhold (slow).",
    });
  });

  test("is summarized by its best and its worst case", () => {
    expect(costSummary("calls", [slow, level])).toEqual(["calls", "1.0 (level)", "0.30 (slow)"]);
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

  const runs = await alternate("a", 2, async () =>
    ++count === 2 ? Promise.reject(new Error("No port")) : count,
  );

  expect(runs).toEqual({ Ringhold: [1, 3], Valkey: [undefined, 4] });
  expect(process.exitCode).toBe(1);
});
