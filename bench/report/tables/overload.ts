// How much of its capacity a cache keeps when it is offered twice as much.

import { setTimeout as sleep } from "node:timers/promises";
import { formatFigure, medianOf, percent, spread } from "../figures.ts";
import { alternate, MAIN_SIDES, type Method, noRuns, type Runs, type Side } from "../method.ts";
import { type Callers, startCallers } from "../overload/callers.ts";
import { keepTo } from "../overload/cores.ts";
import { goodputOf, most, OVERLOAD_MS, offerTwiceCapacity, sum, together } from "../overload/goodput.ts";
import { startServers } from "../servers.ts";
import { summaryRow } from "../summary.ts";
import type { Table } from "../table.ts";
import { LONG_STEP_MS, SHORT_STEP_MS, warmUp } from "../warm-up.ts";

const SETS = 0.5;
/** Lets the servers work off the calls that timed out in the run before. */
const REST_MS = 1_000;
const STEP_MS = { Ringhold: LONG_STEP_MS, Valkey: SHORT_STEP_MS } as const;

type Result = Readonly<
  Record<"capacity" | "offered" | "goodput" | "made" | "refused" | "failed" | "p50Ms", number>
>;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const areApart = keepTo("first");
  // The sides do not take turns: Valkey's clients need many seconds for their queues, in which nodes go cold.
  const rows: string[][] = [];
  const all: Record<Side, Runs<Result>> = noRuns();
  for (const side of MAIN_SIDES) {
    const { addresses, stop } = await startServers(side);
    const task = { url: `${side === "Valkey" ? "redis" : "ringhold"}://${addresses.join()}`, areApart };
    const callers = [await startCallers(task), await startCallers(task)];
    const [warm] = await warmUp([() => saturate(callers, scale * STEP_MS[side])]);
    console.log(`${side}, warm-up: ${JSON.stringify(warm)}`);
    const { [side]: runs } = await alternate([side], { title: "overload", rounds }, () =>
      overload(callers, scale),
    );
    for (const each of callers) await each.stop();
    await stop();
    all[side] = runs;
    rows.push([
      side,
      `${spread(runs, (run) => run.capacity)}${warm?.isLevel ? "" : " (still rising)"}`,
      spread(runs, (run) => run.offered / run.capacity),
      spread(runs, servedPercent),
      spread(runs, (run) => run.p50Ms),
      spread(runs, (run) => percent(run.refused, { of: run.made })),
      spread(runs, (run) => percent(run.failed, { of: run.made })),
    ]);
  }
  return {
    head: [
      "cache",
      "capacity, calls a second",
      "offered, × capacity",
      "successful, % of capacity",
      "their p50, ms",
      "refused, % of calls",
      "failed otherwise, %",
    ],
    rows,
    summary: [summaryRow("overload", { own: all.Ringhold, peer: all.Valkey }, summarize)],
  };
}

function servedPercent(run: Result): number {
  return percent(run.goodput, { of: run.capacity });
}

function summarize(runs: Runs<Result>): string {
  return `${formatFigure(medianOf(runs, servedPercent))} %`;
}

async function saturate(callers: readonly Callers[], ms: number): Promise<Record<"rate" | "failed", number>> {
  const reports = await together(callers, { ms, callers: 128, sets: SETS });
  return { rate: goodputOf(reports, ms), failed: sum(reports, ({ made, succeeded }) => made - succeeded) };
}

async function overload(callers: readonly Callers[], scale: number): Promise<Result> {
  await sleep(REST_MS);
  const { capacity, goodput, reports } = await offerTwiceCapacity(callers, { sets: SETS, scale });
  const made = sum(reports, (report) => report.made);
  return {
    capacity,
    // Clients that fall behind their schedule offer less than they should.
    offered: (1_000 * made) / (OVERLOAD_MS * scale),
    goodput,
    made,
    refused: sum(reports, ({ refused }) => refused),
    failed: sum(reports, ({ made, succeeded, refused }) => made - succeeded - refused),
    p50Ms: most(reports, ({ p50Ms }) => p50Ms),
  };
}
