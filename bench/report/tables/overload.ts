// How much of its capacity a cache keeps when it is offered twice as much.

import { setTimeout as sleep } from "node:timers/promises";
import { summarize as combine } from "../../../src/benchmarks/load/measurement.ts";
import { TIMEOUT_MS } from "../../lib/timeout.ts";
import { type Caller, startCaller } from "../caller.ts";
import { formatFigure, medianOf, percent, spread } from "../figures.ts";
import { alternate, MAIN_SIDES, type Method, noRuns, type Runs, type Side } from "../method.ts";
import { keepTo } from "../overload/cores.ts";
import { goodputOf, OVERLOAD_MS, offerTwiceCapacity, sum, together } from "../overload/goodput.ts";
import { startServers } from "../servers.ts";
import { summaryRow } from "../summary.ts";
import type { Table } from "../table.ts";
import { LONG_STEP_MS, SHORT_STEP_MS, warmUp } from "../warm-up.ts";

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
    const client = side === "Valkey" ? "ioredis+auto" : "ringhold";
    const task = { target: { client, addresses, timeoutMs: TIMEOUT_MS }, areApart } as const;
    const callers = [await startCaller(task), await startCaller(task)];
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

async function saturate(callers: readonly Caller[], ms: number): Promise<Record<"rate" | "failed", number>> {
  const reports = await together(callers, { ms, callers: 128 });
  return { rate: goodputOf(reports, ms), failed: combine(reports).wrong };
}

async function overload(callers: readonly Caller[], scale: number): Promise<Result> {
  await sleep(REST_MS);
  const { capacity, goodput, reports } = await offerTwiceCapacity(callers, scale);
  const made = sum(reports, (report) => report.calls);
  const { wrong, failures } = combine(reports);
  const refused = failures.ERR_OVERLOADED ?? 0;
  return {
    capacity,
    // Clients that fall behind their schedule offer less than they should.
    offered: (1_000 * made) / (OVERLOAD_MS * scale),
    goodput,
    made,
    refused,
    failed: wrong - refused,
    p50Ms: Math.max(...reports.map((report) => combine([report]).p50Ms)),
  };
}
