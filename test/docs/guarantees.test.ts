// Checks that every promise in the manual's tables names a test, that the test exists, and that it can fail.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { WRITE_MODES } from "../../src/core/messages/values.ts";
import { CONTROLS } from "../sim/controls.ts";
import { SCENARIOS } from "../sim/scenarios/index.ts";
import { toleranceOf } from "../sim/settings.ts";
import { ROOT } from "../support/ensure-built.ts";
import { allRows, codesIn, readPage, tableBelow } from "../support/pages.ts";

function isTest(name: string): boolean {
  return name.endsWith(".ts")
    ? existsSync(join(ROOT, "test", name))
    : SCENARIOS.some((scenario) => scenario.name === name);
}

test.each([
  ["guarantees", allRows(readPage("docs/guarantees.md"))],
  ["threat model", tableBelow(readPage("docs/security.md"), "Threat model")],
])("Every row of the %s names a test file or scenario that exists", (_, rows) => {
  const untested = rows.filter((row) => {
    const names = codesIn(row.test ?? "");
    return names.length === 0 || !names.every(isTest);
  });

  expect(rows.length).toBeGreaterThan(5);
  expect(untested).toEqual([]);
});

// sim/controls.long.test.ts checks that each mutant's scenario catches it.
test("Every row of the guarantees names a mutant that one of the row's scenarios must catch", () => {
  const unproven = allRows(readPage("docs/guarantees.md")).filter((row) => {
    const mutant = CONTROLS.find(({ name }) => `\`${name}\`` === row.mutant);
    return mutant === undefined || !codesIn(row.test ?? "").includes(mutant.scenario);
  });

  expect(unproven).toEqual([]);
});

test.each(WRITE_MODES)("The failures that %s writes survive are those that its scenario injects", (write) => {
  const row = tableBelow(readPage("docs/guarantees.md"), "Consistency modes").find(({ test: names = "" }) =>
    names.startsWith(`\`write-${write}\``),
  );

  for (const column of ["1 replica", "2", "3", "4", "5"]) {
    const { down, lost } = toleranceOf(Number.parseInt(column, 10), write);
    expect(row?.[column]).toBe(`${down} / ${lost}`);
  }
});
