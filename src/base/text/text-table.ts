// Formats tables for terminals: columns padded to their widest cell, with two spaces between them. Colour is
// injected as a function, because only the caller knows whether the output is a terminal.

export interface Column {
  readonly title: string;
  /** @default "left" */
  readonly align?: "left" | "right";
}

/** Applies a terminal style to `text` without changing its visible width. {@link plainPaint} applies none. */
export type Paint = (look: "bold" | "dim" | "red" | "green" | "yellow", text: string) => string;

export const plainPaint: Paint = (_look, text) => text;

/** Chooses a cell's style, which is applied after padding; `undefined` for none. */
export type CellStyle = (row: number, column: number) => Parameters<Paint>[0] | undefined;

/** Returns left-aligned columns for the labels, followed by right-aligned ones for the figures. */
export function columnsOf(labels: readonly string[], figures: readonly string[] = []): Column[] {
  return [
    ...labels.map((title) => ({ title })),
    ...figures.map((title): Column => ({ title, align: "right" })),
  ];
}

/** Renders the title row, then one line per row, without trailing spaces. Missing cells are empty. */
export function renderTable(
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
  options: { readonly paint?: Paint; readonly look?: CellStyle } = {},
): string[] {
  const paint = options.paint ?? plainPaint;
  const widths = columns.map((column, index) =>
    Math.max(column.title.length, ...rows.map((row) => (row[index] ?? "").length)),
  );
  const line = (cells: readonly string[], styleOf: (column: number) => ReturnType<CellStyle>): string =>
    columns
      .map((column, index) => {
        const text = cells[index] ?? "";
        const width = index === columns.length - 1 ? 0 : widths[index]!;
        const padded = column.align === "right" ? text.padStart(widths[index]!) : text.padEnd(width);
        const look = styleOf(index);
        return look === undefined ? padded : paint(look, padded);
      })
      .join("  ")
      .trimEnd();
  const titles = columns.map((column) => column.title);
  return [
    line(titles, () => "dim"),
    ...rows.map((row, rowIndex) => line(row, (column) => options.look?.(rowIndex, column))),
  ];
}

/** Renders `label  value` lines with the values aligned. */
export function renderLabelledValues(facts: readonly (readonly [label: string, value: string])[]): string[] {
  const width = Math.max(0, ...facts.map(([label]) => label.length));
  return facts.map(([label, value]) => `${label.padEnd(width)}  ${value}`.trimEnd());
}

/** Formats `1234567` as `1,234,567`. */
export function formatCount(count: number): string {
  return String(Math.round(count)).replace(/\B(?=(\d{3})+$)/g, ",");
}

/** Joins a count, which may be formatted already, to the right form of its noun: `1 copy`, `2 copies`. */
export function countOf(
  count: number | string,
  one: string,
  many: string = `${one.replace(/(?<![aeiou])y$/, "ie")}s`,
): string {
  return `${count} ${String(count) === "1" ? one : many}`;
}

/** Formats a fraction (0 to 1) as a percentage, such as `20.1 %`. */
export function formatPercent(share: number): string {
  return `${(share * 100).toFixed(1)} %`;
}
