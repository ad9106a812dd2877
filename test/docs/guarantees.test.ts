// Checks that every promise in the manual's tables names a test, and that the test exists.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { SCENARIOS } from "../sim/scenarios/index.ts";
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
