// Checks that the manual has no broken links, and that every command it names exists.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, dirname, join, normalize, posix } from "node:path";
import { describe, expect, test } from "vitest";
import { ROOT } from "../../support/ensure-built.ts";
import { allPages, anchorsOf, linksOf, nestedPages, type Page, readPage } from "../../support/pages.ts";

/** Returns the page's broken links, each as `page: link`. */
function brokenLinks(page: Page): readonly string[] {
  return linksOf(page)
    .filter((link) => !/^https?:/.test(link))
    .filter((link) => {
      const [file = "", anchor] = link.split("#");
      const target = normalize(join(dirname(page.path), file));
      if (file !== "" && !existsSync(join(ROOT, target))) return true;
      return anchor !== undefined && !anchorsOf(file === "" ? page : readPage(target)).has(anchor);
    })
    .map((link) => `${page.path}: ${link}`);
}

/** Returns the npm scripts and project files that a page says to run, but that do not exist. */
function missingCommands(page: Page): readonly string[] {
  const { scripts } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { scripts: object };
  const told = [...page.text.matchAll(/npm run ([\w:-]+)/g)].filter(([, name]) => !(name! in scripts));
  const files = [
    ...page.text.matchAll(/(?:tsx|vitest run|node) (?:--\S+ )*((?:dist|bench|test|cluster)\/[\w./-]+)/g),
  ];
  const missing = files.filter(([, path]) => {
    const source = path!.replace(/^dist\/(.*)\.js$/, "$1.ts");
    return !existsSync(join(ROOT, source));
  });
  return [...told, ...missing].map(([text]) => `${page.path}: ${text}`);
}

test("The scripts of package.json run only files whose sources exist", () => {
  const { scripts } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  const paths = JSON.stringify(scripts).match(/\b(?:src|test|cluster|bench)\/[\w./-]+/g)!;

  expect(paths.filter((path) => !existsSync(join(ROOT, path.replace(/\.js$/, ".ts"))))).toEqual([]);
});

describe("The manual", () => {
  const pages = [...allPages(), ...nestedPages()];

  test("has no link to a missing file or heading", () => {
    expect(pages.length).toBeGreaterThan(12);
    expect(pages.flatMap(linksOf).length).toBeGreaterThan(30);
    expect(pages.flatMap(brokenLinks)).toEqual([]);
  });

  test("is reported as broken when a link names a missing file or heading", () => {
    const text = "# A b\n[a](#a-b) [b](#c) [c](no.md) [d](docs/sdk.md#errors) [e](docs/sdk.md#nothing)\n";

    expect(brokenLinks({ path: "README.md", text })).toEqual([
      "README.md: #c",
      "README.md: no.md",
      "README.md: docs/sdk.md#nothing",
    ]);
  });

  test("links only to files in the package from the pages that the package has", () => {
    const { files } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { files: string[] };
    const isPacked = (path: string): boolean => files.some((file) => `${path}/`.startsWith(`${file}/`));
    const targetsOf = (page: Page): string[] =>
      linksOf(page)
        .filter((link) => !/^(?:https?:|#)/.test(link))
        .map((link) => posix.join(posix.dirname(page.path), link.split("#")[0]!));

    const targets = pages.filter(({ path }) => isPacked(path)).flatMap(targetsOf);

    expect(targets).toContain("docs/sdk.md");
    expect(targets.filter((path) => !isPacked(path))).toEqual([]);
  });

  test("names no command that does not exist", () => {
    // Skip docs/examples, whose scripts are defined in each example's own package.json.
    const own = pages.filter(({ path }) => !path.startsWith("docs/examples/"));

    expect(own.flatMap(missingCommands)).toEqual([]);
    expect(
      missingCommands({ path: "a.md", text: "`npm run nothing`, `npx tsx bench/nothing.ts`" }),
    ).toHaveLength(2);
  });

  test("names no source file or benchmark that does not exist", () => {
    const text = pages.flatMap((page) => (/changelog/i.test(page.path) ? [] : page.text)).join("\n");
    const paths = text.match(/(?<=`)(?:src|test|cluster|bench|docs)\/[\w./-]+(?=`)/g)!;
    const files = readdirSync(join(ROOT, "bench"), { recursive: true, encoding: "utf8" });
    const known = ["list", "load", "failover", "rebalance", ...files.map((file) => basename(file, ".ts"))];
    const benchmarks = text.match(/(?<=npm run bench -- )[a-z-]+/g)!;

    expect(paths.filter((path) => !existsSync(join(ROOT, path)))).toEqual([]);
    expect(benchmarks.filter((name) => !known.includes(name))).toEqual([]);
  });

  test("is listed in the README, page by page", () => {
    const listed = linksOf(readPage("README.md"));
    const docs = allPages()
      .map(({ path }) => path)
      .filter((path) => path.startsWith("docs/"));

    expect(docs.filter((path) => !listed.includes(path))).toEqual([]);
  });
});
