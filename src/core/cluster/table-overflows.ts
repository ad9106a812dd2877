// Reports that bounded tables have dropped or refused items. A table can overflow with every request, so the
// items are counted, and each table gets at most one event a minute.

import type { BoundedTable, NodeEvent } from "../events.ts";

const REPORT_MS = 60_000;

interface Counts {
  total: number;
  reported: number;
  reportedMs: number;
}

export class TableOverflows {
  readonly #tables = new Map<BoundedTable, Counts>();

  add(table: BoundedTable, count = 1): void {
    this.setTotal(table, (this.#tables.get(table)?.total ?? 0) + count);
  }

  /** Takes over the count of a table that keeps its own. A lower count means that the table was replaced. */
  setTotal(table: BoundedTable, total: number): void {
    const counts = this.#tables.get(table) ?? { total, reported: 0, reportedMs: Number.NEGATIVE_INFINITY };
    if (total < counts.total) counts.reported -= counts.total;
    counts.total = total;
    this.#tables.set(table, counts);
  }

  /** Returns the events that are due. */
  take(nowMs: number): NodeEvent[] {
    const events: NodeEvent[] = [];
    for (const [table, counts] of this.#tables) {
      if (counts.total === counts.reported || nowMs - counts.reportedMs < REPORT_MS) continue;
      events.push({ type: "tableOverflow", table, count: counts.total - counts.reported });
      counts.reported = counts.total;
      counts.reportedMs = nowMs;
    }
    return events;
  }
}
