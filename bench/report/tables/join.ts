// What callers notice when a fourth node joins, beside Valkey's atomic slot migration.

import { formatCount } from "../../../src/base/text/text-table.ts";
import { startRedis } from "../../../src/benchmarks/rebalance/redis.ts";
import { startRinghold } from "../../../src/benchmarks/rebalance/ringhold.ts";
import { CHANGE_HEAD, type Change, CLUSTER, changeCells, measureChange } from "../cluster-change.ts";
import { spread } from "../figures.ts";
import { alternate, MAIN_SIDES, type Method, type Runs, type Side } from "../method.ts";
import { p99Cell, summaryRow } from "../summary.ts";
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
  return joinTable(runs, keys);
}

/** Compares copies a second: Ringhold keeps three of each key and Valkey one, so times would mislead. */
export function joinTable(runs: Readonly<Record<Side, Runs<Change>>>, keys: number): Table {
  return {
    head: [`${formatCount(keys)} keys`, "copies a second", ...CHANGE_HEAD],
    rows: MAIN_SIDES.map((side) => [side, spread(runs[side], rateOf), ...changeCells(runs[side])]),
    summary: [summaryRow("join", { own: runs.Ringhold, peer: runs.Valkey }, p99Cell)],
  };
}

function rateOf(run: Change): number {
  return run.copiesPerSecond;
}
