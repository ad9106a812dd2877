// Reads the manual as its tests need it: the links, headings, tables and examples of a page in Markdown.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./ensure-built.ts";

/** One page of the manual. */
export interface Page {
  /** The path from the project's root, such as `docs/sdk.md`. */
  readonly path: string;
  readonly text: string;
}

/** A fenced code block of a page. */
export interface Example {
  /** The block's language tag, such as `ts` or `console`. */
  readonly language: string;
  readonly text: string;
  /** The number of the example's first line in the page, counted from 1. */
  readonly line: number;
}

/** A row of a table: the texts of its cells by the heading of their column. */
export type Row = Readonly<Record<string, string>>;

/** Every page: the READMEs, the changelog and what is in `docs`. */
export function allPages(): readonly Page[] {
  const docs = readdirSync(join(ROOT, "docs")).filter((name) => name.endsWith(".md"));
  return [
    "README.md",
    "CHANGELOG.md",
    "bench/README.md",
    "test/README.md",
    ...docs.map((name) => `docs/${name}`),
  ].map(readPage);
}

/** Returns the pages in subfolders. The README need not list them, and their examples are not run. */
export function nestedPages(): readonly Page[] {
  const reference = readdirSync(join(ROOT, "docs/api")).map((name) => `docs/api/${name}`);
  return [
    ".github/RELEASING.md",
    "cluster/README.md",
    "cluster/deploy/README.md",
    "docs/examples/README.md",
    "src/README.md",
    "test/guarantees.md",
    ...reference,
  ].map(readPage);
}

export function readPage(path: string): Page {
  return { path, text: readFileSync(join(ROOT, path), "utf8") };
}

/** The page's examples, in their order. */
export function examplesOf({ text }: Page): readonly Example[] {
  return [...text.matchAll(/^```(\w*)\n(.*?)^```$/gms)].map((match) => ({
    language: match[1]!,
    text: match[2]!,
    line: text.slice(0, match.index).split("\n").length + 1,
  }));
}

/** The page without its examples, so that nothing in them is taken for a link or a heading. */
function proseOf({ text }: Page): string {
  return text.replaceAll(/^```.*?^```$/gms, "");
}

/** Where the page's links and pictures lead. */
export function linksOf(page: Page): readonly string[] {
  return [...proseOf(page).matchAll(/\]\(([^)\s]+)\)/g)].map((match) => match[1]!);
}

/** Returns the anchor names of the page's headings, as GitHub generates them. */
export function anchorsOf(page: Page): ReadonlySet<string> {
  const headings = [...proseOf(page).matchAll(/^#+ (.*)$/gm)].map((match) => match[1]!);
  return new Set(
    headings.map((heading) =>
      heading
        .toLowerCase()
        .replaceAll(/[^\p{L}\p{N}_ -]/gu, "")
        .replaceAll(" ", "-"),
    ),
  );
}

/**
 * The rows of all tables below a heading, up to the next heading. @throws when the page has no such heading
 */
export function tableBelow(page: Page, heading: string): readonly Row[] {
  const lines = proseOf(page).split("\n");
  const start = lines.findIndex((line) => /^#+ /.test(line) && line.replace(/^#+ /, "") === heading);
  if (start < 0) throw new Error(`${page.path} has no heading "${heading}"`);
  const end = lines.findIndex((line, index) => index > start && /^#+ /.test(line));
  return rowsOf(lines.slice(start, end < 0 ? undefined : end));
}

/** The rows of all tables of a page. */
export function allRows(page: Page): readonly Row[] {
  return rowsOf(proseOf(page).split("\n"));
}

function rowsOf(lines: readonly string[]): readonly Row[] {
  const rows: Row[] = [];
  let headings: readonly string[] | undefined;
  for (const line of lines) {
    if (!line.startsWith("|")) headings = undefined;
    else if (headings === undefined) headings = cellsOf(line);
    else if (!/^\|[-|: ]+$/.test(line)) {
      const cells = cellsOf(line);
      rows.push(Object.fromEntries(headings.map((heading, index) => [heading, cells[index] ?? ""])));
    }
  }
  return rows;
}

function cellsOf(line: string): readonly string[] {
  return line
    .replace(/^\|/, "")
    .replace(/\|\s*$/, "")
    .split(/(?<!\\)\|/)
    .map((cell) => cell.trim().replaceAll("\\|", "|"));
}

/** Returns the inline code spans of a Markdown text. */
export function codesIn(text: string): readonly string[] {
  return [...text.matchAll(/`([^`]+)`/g)].map((match) => match[1]!);
}
