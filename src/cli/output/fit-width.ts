// Fits tables and sentences into a terminal, which would otherwise wrap them within words and numbers.

import { type Column, renderTable } from "../../base/text/text-table.ts";

export interface Table {
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly string[])[];
}

/** The terminal's width, or else that of the variable COLUMNS. A pipe or file has no limit. */
export function widthOf(stream: NodeJS.WriteStream): number {
  return stream.columns || Number(process.env.COLUMNS) || Number.POSITIVE_INFINITY;
}

/** Drops the columns with the `optional` titles, in that order, until the table fits. */
export function fitTable(table: Table, optional: readonly string[], width: number): Table {
  let { columns, rows } = table;
  for (const title of optional) {
    if (renderTable(columns, rows).every((line) => line.length <= width)) break;
    const dropped = columns.findIndex((column) => column.title === title);
    columns = columns.filter((_, index) => index !== dropped);
    rows = rows.map((row) => row.filter((_, index) => index !== dropped));
  }
  return { columns, rows };
}

/** Breaks a sentence at spaces, but not after a number, and indents the further lines. */
export function wrapWords(text: string, width: number): string[] {
  const [first = "", ...words] = text.split(/(?<! [\d.,]*\d) /);
  const lines = [first];
  for (const word of words) {
    const longer = `${lines.at(-1)} ${word}`;
    if (longer.length <= width) lines[lines.length - 1] = longer;
    else lines.push(`  ${word}`);
  }
  return lines;
}
