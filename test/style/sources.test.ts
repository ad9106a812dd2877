// Applies the rules of style to the project, and to deliberate violations to show that each rule works.

import { describe, expect, test } from "vitest";
import { applyRules, readSources, type Sources } from "../support/source-rules.ts";
import { SOURCE_RULES, TEST_RULES } from "./style-rules.ts";

const checkSources = (sources: Sources) => applyRules(SOURCE_RULES, sources);
const violationsIn = (path: string, body: string) =>
  checkSources(new Map([[path, `// Planted.\n${body}\n`]]));

test("The sources follow the rules of style", () => {
  expect(checkSources(readSources("src", "cluster", "bench"))).toEqual([]);
});

test("The tests follow the rules of style, except this file, which quotes violations", () => {
  const violations = applyRules(TEST_RULES, readSources("test"));
  const others = violations.filter((line) => !line.startsWith("test/style/sources.test.ts"));

  expect(others).toEqual([]);
  expect(violations).not.toEqual([]);
});

describe("The rules on exports, comments and types", () => {
  test.each([
    ["export default 1;", "without a name"],
    ["export default class A {}", "without a name"],
    ['export * from "./b.ts";', "re-exports"],
    ['export { b } from "./b.ts";', "re-exports"],
    ['export type { B } from "./b.ts";', "re-exports"],
    ["export { b };", "re-exports"],
    ["let a: any;", "says any"],
    ["const a = b as any;", "says any"],
    ["const a: Array<any> = [];", "says any"],
    ["function f(...a: any[]): void {}", "says any"],
    ["type A = string | any;", "says any"],
    ["// @ts-ignore\nconst a = 1;", "compiler"],
    ["/* @ts-expect-error: why */ const a = 1;", "compiler"],
    ["// @ts-nocheck", "compiler"],
    ["// biome-ignore lint/style/x\nconst a = 1;", "linter"],
  ])("find %s", (body, what) => {
    expect(violationsIn("src/io/a.ts", body).join()).toContain(what);
  });

  test.each([
    "export const a = 1;",
    "export type A = { readonly any: number };",
    "const first = await Promise.any(all);",
    "// any member may do this\nexport const a = 'any';",
    "// biome-ignore lint/style/x: the protocol has this name\nconst a = 1;",
  ])("do not mind %j", (body) => {
    expect(violationsIn("src/io/a.ts", body)).toEqual([]);
  });

  test("find comments that do not wrap", () => {
    const words = "word ".repeat(22);

    for (const wide of [`// ${words}`, `/** ${words}*/`, `const a = 1; // ${words}`])
      expect(violationsIn("src/io/a.ts", wide)).toEqual([expect.stringContaining("a.ts:2: has a comment")]);
    for (const fine of [
      `// ${words.slice(4)}`,
      `// biome-ignore lint/style/x: ${words}`,
      `// https://a/${words.replaceAll(" ", "-")}`,
      `const a = "${words}";`,
    ])
      expect(violationsIn("src/io/a.ts", fine)).toEqual([]);
  });

  test("find a class that does not have the name of its file", () => {
    expect(violationsIn("src/core/call-table.ts", "export class Calls {}").join()).toContain("class Calls");
    expect(violationsIn("src/core/call-table.ts", "export class CallTable {}")).toEqual([]);
  });

  test("let the public index re-export", () => {
    expect(violationsIn("src/index.ts", 'export { connect } from "./client/cache.ts";')).toEqual([]);
  });

  test("find a file that does not open with a comment", () => {
    expect(checkSources(new Map([["src/io/a.ts", "export const a = 1;\n"]])).join()).toContain("comment");
    expect(checkSources(new Map([["src/io/a.ts", "#!/usr/bin/env node\n// Says why.\n"]]))).toEqual([]);
  });
});
