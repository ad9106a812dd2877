// What callers notice when nodes join or are replaced, beside Valkey's atomic slot migration.

import { formatCount } from "../../../src/base/text/text-table.ts";
import { startRedis } from "../../../src/benchmarks/rebalance/redis.ts";
import { startRinghold } from "../../../src/benchmarks/rebalance/ringhold.ts";
import { CHANGE_HEAD, type Change, CLUSTER, changeCells, measureChange } from "../cluster-change.ts";
import { spread } from "../figures.ts";
import { alternate, MAIN_SIDES, type Method, type Runs, type Side } from "../method.ts";
import { p99Cell, summaryRow } from "../summary.ts";
import type { Table } from "../table.ts";

const KEYS = 1_000_000;

const CHANGES = {
  add: "one node joins",
  "add:3": "three nodes join",
  replace: "all nodes are replaced",
} as const;

type ChangeStep = keyof typeof CHANGES;
type Sides = Readonly<Record<Side, Runs<Change>>>;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const keys = KEYS * scale;
  const changes = new Map<ChangeStep, Sides>();
  for (const step of Object.keys(CHANGES) as ChangeStep[]) {
    const runs = await alternate(MAIN_SIDES, { title: CHANGES[step], rounds }, async (side) => {
      const options = { ...CLUSTER, keys };
      const subject = await (side === "Ringhold"
        ? startRinghold(options)
        : startRedis({ ...options, isAtomic: true }));
      return measureChange(subject, { step, keys, scale });
    });
    changes.set(step, runs);
  }
  return joinTable(changes, keys);
}

/** Compares copies a second: Ringhold keeps three of each key and Valkey one, so times would mislead. */
export function joinTable(changes: ReadonlyMap<ChangeStep, Sides>, keys: number): Table {
  const one = changes.get("add")!; // always measured
  return {
    head: [`${formatCount(keys)} keys`, "system", "copies a second", ...CHANGE_HEAD],
    rows: [...changes].flatMap(([step, runs]) =>
      MAIN_SIDES.map((side) => [CHANGES[step], side, spread(runs[side], rateOf), ...changeCells(runs[side])]),
    ),
    summary: [summaryRow("join", { own: one.Ringhold, peer: one.Valkey }, p99Cell)],
  };
}

function rateOf(run: Change): number {
  return run.copiesPerSecond;
}
