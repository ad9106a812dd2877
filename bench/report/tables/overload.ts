// How much of its capacity a cache keeps when it is offered twice as much.

import { setTimeout as sleep } from "node:timers/promises";
import { formatFigure, spread } from "../figures.ts";
import { alternate, MAIN_SIDES, type MainSide, type Method } from "../method.ts";
import { type Callers, startCallers } from "../overload/callers.ts";
import { keepTo } from "../overload/cores.ts";
import { findCapacity, goodputOf, most, sum, together } from "../overload/goodput.ts";
import { startServers } from "../servers.ts";
import type { Table } from "../table.ts";
import { LONG_STEP_MS, SHORT_STEP_MS, warmUp } from "../warm-up.ts";

const SETS = 0.5;
const OVERLOAD_MS = 5_000;
/** Lets the servers work off the calls that timed out in the run before. */
const REST_MS = 1_000;
const STEP_MS = { Ringhold: LONG_STEP_MS, Valkey: SHORT_STEP_MS } as const;

interface Load {
  readonly callers: readonly Callers[];
  readonly capacity: number;
  readonly isLevel: boolean;
}

type Result = Readonly<Record<"percent" | "made" | "refused" | "failed" | "p50Ms", number>>;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const areApart = keepTo("first");
  const prepare = async (side: MainSide, addresses: readonly string[]): Promise<Load> => {
    const task = { url: `${side === "Valkey" ? "redis" : "ringhold"}://${addresses.join()}`, areApart };
    const callers = [await startCallers(task), await startCallers(task)];
    const [warm] = await warmUp([() => saturate(callers, scale * STEP_MS[side])]);
    const capacity = await findCapacity(callers, { sets: SETS, scale });
    console.log(`${side}: ${JSON.stringify({ capacity, ...warm })}`);
    return { callers, capacity, isLevel: warm?.isLevel === true };
  };
  // The sides do not take turns: Valkey's clients need many seconds for their queues, in which nodes go cold.
  const rows: string[][] = [];
  for (const side of MAIN_SIDES) {
    const { addresses, stop } = await startServers(side);
    const load = await prepare(side, addresses);
    const { [side]: runs } = await alternate([side], { title: "overload", rounds }, () =>
      overload(load, OVERLOAD_MS * scale),
    );
    for (const callers of load.callers) await callers.stop();
    await stop();
    rows.push([
      side,
      `${formatFigure(load.capacity)}${load.isLevel ? "" : " (still rising)"}`,
      spread(runs, (run) => run.percent),
      spread(runs, (run) => run.p50Ms),
      spread(runs, (run) => (100 * run.refused) / run.made),
      spread(runs, (run) => (100 * run.failed) / run.made),
    ]);
  }
  return {
    head: [
      "cache",
      "capacity, calls a second",
      "successful, % of capacity",
      "their p50, ms",
      "refused, % of calls",
      "failed otherwise, %",
    ],
    rows,
  };
}

async function saturate(callers: readonly Callers[], ms: number): Promise<Record<"rate" | "failed", number>> {
  const reports = await together(callers, { ms, callers: 128, sets: SETS });
  return { rate: goodputOf(reports, ms), failed: sum(reports, ({ made, succeeded }) => made - succeeded) };
}

async function overload({ callers, capacity }: Load, ms: number): Promise<Result> {
  await sleep(REST_MS);
  const reports = await together(callers, { ms, rate: 2 * capacity, sets: SETS });
  return {
    percent: (100 * goodputOf(reports, ms)) / capacity,
    made: sum(reports, ({ made }) => made),
    refused: sum(reports, ({ refused }) => refused),
    failed: sum(reports, ({ made, succeeded, refused }) => made - succeeded - refused),
    p50Ms: most(reports, ({ p50Ms }) => p50Ms),
  };
}
