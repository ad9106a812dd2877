// A table of the report. Each has a module in `tables/` and a block in docs/performance.md of its name.

import type { SummaryRow } from "./summary.ts";

export interface Table {
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
  /** A line below the table. */
  readonly note?: string | undefined;
  /** This table's rows in the README. */
  readonly summary?: readonly SummaryRow[];
}
