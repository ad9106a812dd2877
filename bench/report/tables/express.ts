// The requests of an Express application, with the SDK's slowest and fastest setup, and at the Redis port.

import { type Application, type Comparison, compare } from "../comparison.ts";
import { costSummary, costTable } from "../cost-table.ts";
import { startApplication } from "../express/application.ts";
import { type Method, OWN_SIDES, type OwnSide } from "../method.ts";
import type { Table } from "../table.ts";
import { LONG_STEP_MS, SHORT_STEP_MS } from "../warm-up.ts";

const TURN_MS = 1_000;

interface Row {
  readonly title: string;
  readonly callers: number;
}

const BUSY: Row = { title: "three nodes, 64 in flight", callers: 64 };
const LIGHT: Row = { title: "three nodes, 8 in flight", callers: 8 };
const LOCAL: Row = { title: "local and near cache, 64 in flight", callers: 64 };

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const comparisons: Comparison[] = [];
  const peer = await startApplication("Valkey");
  const compareRow = async (own: Application, side: OwnSide, row: Row): Promise<void> => {
    // The light load follows the busy one in the same application, and Valkey's is cold only at first.
    const stepMs = {
      own: scale * (row === LIGHT ? SHORT_STEP_MS : LONG_STEP_MS),
      peer: scale * (comparisons.length === 0 ? LONG_STEP_MS : SHORT_STEP_MS),
    };
    const turn = { callers: row.callers, ms: TURN_MS * scale };
    const applications = { own: new Map([[row.title, own]]), peer };
    comparisons.push(...(await compare(applications, { side, rounds, turn, stepMs })));
  };
  for (const side of OWN_SIDES) {
    const own = await startApplication(side);
    await compareRow(own, side, BUSY);
    if (side === "Ringhold") await compareRow(own, side, LIGHT);
    await own.stop();
  }
  const local = await startApplication("local");
  await compareRow(local, "Ringhold", LOCAL);
  for (const application of [local, peer]) await application.stop();
  const summary = [costSummary("express", BUSY.title, comparisons)];
  return { ...costTable("requests", comparisons), summary };
}
