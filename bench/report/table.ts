// The tables of the report. Each has a module in `tables/` and a block in docs/performance.md of its name.

export const TABLE_NAMES = [
  "production",
  "kill",
  "join",
  "calls",
  "express",
  "overload",
  "memory",
  "hits",
  "balance",
] as const;
export type TableName = (typeof TABLE_NAMES)[number];

/** The first cells of the rows in the README's summary. */
export const SUMMARY_LABELS = {
  production: "failed calls in a run of a production workload, with a kill",
  kill: "failed calls when a node is killed at 2,000 calls a second",
  calls: "calls a second, relative to one Valkey",
  express: "Express requests a second, relative to one Valkey",
} as const;

export type SummaryRow = readonly [label: string, best: string, worst: string];

export interface Table {
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
  /** A line below the table. */
  readonly note?: string | undefined;
  readonly summary?: SummaryRow;
}
