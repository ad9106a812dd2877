// What callers notice when a fourth node joins, beside Valkey's atomic slot migration.

import { formatCount } from "../../../src/base/text/text-table.ts";
import { startRedis } from "../../../src/benchmarks/rebalance/redis.ts";
import { startRinghold } from "../../../src/benchmarks/rebalance/ringhold.ts";
import { CHANGE_HEAD, type Change, CLUSTER, changeCells, measureChange } from "../cluster-change.ts";
import { formatFigure, medianOf } from "../figures.ts";
import { alternate, MAIN_SIDES, type Method } from "../method.ts";
import { type PairedRuns, summaryRow } from "../summary.ts";
import type { Table } from "../table.ts";

const KEYS = 1_000_000;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const keys = KEYS * scale;
  const runs = await alternate(MAIN_SIDES, { title: "join", rounds }, async (side) => {
    const options = { ...CLUSTER, keys };
    const subject = await (side === "Ringhold"
      ? startRinghold(options)
      : startRedis({ ...options, isAtomic: true }));
    return measureChange(subject, { step: "add", keys, scale });
  });
  return {
    head: [`${formatCount(keys)} keys`, ...CHANGE_HEAD],
    rows: MAIN_SIDES.map((side) => [side, ...changeCells(runs[side])]),
    summary: [summaryRow("join", (side) => ({ own: runs[side], peer: runs.Valkey }), summarize)],
  };
}

function summarize({ own, peer }: PairedRuns<Change>): string {
  const seconds = (run: Change): number => run.seconds;
  return `${formatFigure(medianOf(own, seconds) / medianOf(peer, seconds))}× as long`;
}
