// Puts tables into Markdown pages, between the comments `<!-- report:NAME -->` and `<!-- /report:NAME -->`.

import { SUMMARY_HEAD, SUMMARY_LABELS, type SummaryRow } from "./summary.ts";
import type { Table } from "./table.ts";

/** Returns the table with its note. */
export function renderMarkdown({ head, rows, note }: Table): string {
  const lines = [renderRow(head), `|${"---|".repeat(head.length)}`, ...rows.map(renderRow)];
  return [...lines, ...(note === undefined ? [] : ["", note])].join("\n");
}

/** Returns the page with a new text in one block. @throws {Error} if the block's markers are missing */
export function withBlock(page: string, { name, text }: Readonly<Record<"name" | "text", string>>): string {
  return editBlock(page, name, () => text);
}

/** Returns the page with these rows in its summary. The rows of other tables stay, and outdated ones go. */
export function withSummary(page: string, rows: readonly SummaryRow[]): string {
  return editBlock(page, "summary", (text) => {
    const lines = [...rows.map(renderRow), ...text.split("\n")];
    const newest = Object.values(SUMMARY_LABELS).flatMap(
      (label) => lines.find((line) => line.startsWith(renderRow([label]))) ?? [],
    );
    return [renderMarkdown({ head: SUMMARY_HEAD, rows: [] }), ...newest].join("\n");
  });
}

function editBlock(page: string, name: string, change: (text: string) => string): string {
  const [opening, closing] = [`<!-- report:${name} -->`, `<!-- /report:${name} -->`];
  const start = page.indexOf(opening);
  const end = page.indexOf(closing, start);
  if (start < 0 || end < 0) throw new Error(`The page needs ${opening}, followed by ${closing}`);
  const text = change(page.slice(start + opening.length, end).trim());
  return `${page.slice(0, start)}${opening}\n${text}\n${page.slice(end)}`;
}

function renderRow(cells: readonly string[]): string {
  return `| ${cells.join(" | ")} |`;
}
