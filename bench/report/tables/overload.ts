// How much of its capacity a cache keeps when it is offered twice as much.

import { setTimeout as sleep } from "node:timers/promises";
import { startRedisServers, startRingholdNodes } from "../../../src/benchmarks/peers/start-servers.ts";
import { eachRound, formatFigure, spread } from "../figures.ts";
import { alternate, type Method, SIDES } from "../method.ts";
import { type Callers, startCallers } from "../overload/callers.ts";
import { keepTo } from "../overload/cores.ts";
import { findCapacity, goodputOf, most, sum, together } from "../overload/goodput.ts";
import type { Table } from "../table.ts";

const SETS = 0.5;
const OVERLOAD_MS = 5_000;
/** Lets the servers work off the calls that timed out in the run before. */
const REST_MS = 1_000;

interface Load {
  readonly callers: readonly Callers[];
  readonly capacity: number;
}

type Result = Readonly<Record<"percent" | "made" | "refused" | "failed" | "p50Ms", number>>;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const areApart = keepTo("first");
  const servers = { Ringhold: await startRingholdNodes(3, []), Valkey: await startRedisServers(1) };
  // The callers end with this process.
  const prepare = async (url: string): Promise<Load> => {
    const callers = [await startCallers(url, areApart), await startCallers(url, areApart)];
    const capacity = await findCapacity(callers, { sets: SETS, scale });
    console.log(`${url} has a capacity of ${formatFigure(capacity)} calls a second`);
    return { callers, capacity };
  };
  try {
    const loads = {
      Valkey: await prepare(`redis://${servers.Valkey.addresses.join()}`),
      Ringhold: await prepare(`ringhold://${servers.Ringhold.addresses.join()}`),
    };
    const runs = await alternate("overload", rounds, (side) => overload(loads[side], OVERLOAD_MS * scale));
    return {
      head: [
        "cache",
        "capacity, calls a second",
        "successful, % of capacity",
        "their p50, ms",
        "refused",
        "failed otherwise",
      ],
      rows: SIDES.map((side) => [
        side,
        formatFigure(loads[side].capacity),
        eachRound(runs[side], (run) => run.percent),
        spread(runs[side], (run) => run.p50Ms),
        eachRound(runs[side], (run) => run.refused),
        eachRound(runs[side], (run) => run.failed),
      ]),
    };
  } finally {
    for (const side of SIDES) await servers[side].stop();
  }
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
