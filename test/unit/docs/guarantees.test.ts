// Checks that every promise in the manual's tables has a test, that the test exists, and that it can fail.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { WRITE_MODES } from "../../../src/core/messages/values.ts";
import { CONTROLS } from "../../sim/mutants/controls.ts";
import { SCENARIOS } from "../../sim/scenarios/index.ts";
import { toleranceOf } from "../../sim/world/settings.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { allRows, codesIn, readPage, tableBelow } from "../../support/pages.ts";

const page = readPage("docs/guarantees.md");
// The first table gives advice that follows from the others.
const promises = allRows(page).slice(tableBelow(page, "What to use").length);
const proofs = allRows(readPage("test/guarantees.md"));

function firstSentence(cell: string): string {
  return cell.replace(/\[(.*?)\]\(.*?\)/g, "$1").replace(/\.( .*)?$/, "");
}

function isTest(name: string): boolean {
  return name.endsWith(".ts")
    ? existsSync(join(ROOT, "test", name))
    : SCENARIOS.some((scenario) => scenario.name === name);
}

test("test/guarantees.md has one row for each promise of the manual", () => {
  const expected = promises.map((row) => firstSentence(Object.values(row)[0] ?? ""));

  expect(proofs.map(({ promise }) => promise)).toEqual(expected);
});

test.each([
  ["guarantees", proofs],
  ["threat model", tableBelow(readPage("docs/security.md"), "Threat model")],
])("Every row of the %s names a test file or scenario that exists", (_, rows) => {
  const untested = rows.filter((row) => {
    const names = codesIn(row.test ?? "");
    return names.length === 0 || !names.every(isTest);
  });

  expect(rows.length).toBeGreaterThan(5);
  expect(untested).toEqual([]);
});

// sim/mutants/controls.long.test.ts checks that each mutant's scenario catches it. Scenarios do not run the
// whole SDK, so its mutants are in test files of their own.
test("Every row of the guarantees names a mutant that one of the row's scenarios must catch", () => {
  const unproven = proofs.filter((row) => {
    const files = codesIn(row.test ?? "").filter((name) => name.endsWith("-mutants.long.test.ts"));
    const quoted = (row.mutant ?? "").replaceAll("`", '"');
    if (files.some((name) => readFileSync(join(ROOT, "test", name), "utf8").includes(`${quoted}:`)))
      return false;
    const mutant = CONTROLS.find(({ name }) => `\`${name}\`` === row.mutant);
    return mutant === undefined || !codesIn(row.test ?? "").includes(mutant.scenario);
  });

  expect(unproven).toEqual([]);
});

test.each(WRITE_MODES)("The failures that %s writes survive are those that its scenario injects", (write) => {
  const row = promises.find((each) => codesIn(each["`write`"] ?? "")[0] === write);
  const [, , down = "", lost = ""] = Object.values(row ?? {});

  for (const replicas of [1, 2, 3, 4, 5]) {
    const counts: Readonly<Record<string, number>> = {
      none: 0,
      "fewer than half": Math.ceil(replicas / 2) - 1,
      "up to half": Math.floor(replicas / 2),
      "all but one": replicas - 1,
    };
    expect(toleranceOf(replicas, write)).toMatchObject({ down: counts[down], lost: counts[lost] });
  }
});
