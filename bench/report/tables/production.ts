// The six production workloads, from a cold start and through a kill, with the SDK and at the Redis port.

import { formatCount } from "../../../src/base/text/text-table.ts";
import { shareOf } from "../../../src/benchmarks/load/mix.ts";
import { packageFolder } from "../../../src/local/package-folder.ts";
import { PORT_MODES, PORT_TITLES } from "../../lib/redis-port.ts";
import { plannedMicros } from "../../production/planned-micros.ts";
import { PHASES, type Phases, type RunSize, runWorkload } from "../../production/run-workload.ts";
import { WORKLOADS, type Workload } from "../../production/workloads.ts";
import { eachRound, figuresOf, spread } from "../figures.ts";
import { alternateAmong, type Method, type Runs } from "../method.ts";
import { SUMMARY_LABELS, type SummaryRow, type Table } from "../table.ts";

const HEAD = [
  "workload",
  "cache",
  "failed",
  "p99, ms",
  "p99 after the kill, ms",
  "servers, µs",
  "clients, µs",
];

const SIDES = ["Ringhold", ...PORT_MODES, "Valkey"] as const;
type Side = (typeof SIDES)[number];

interface Result {
  readonly name: string;
  readonly workload: Workload;
  readonly runs: Readonly<Record<Side, Runs<Phases>>>;
}

export async function measure({ rounds, scale, share }: Method): Promise<Table> {
  const own: RunSize = { keys: 20_000 * scale, startMs: 13_000 * scale, phaseMs: 3_000 * scale };
  // Only Valkey's clients need a warm-up, and they would not notice the loss of a replica.
  const peer: RunSize = { ...own, startMs: 4_000 * scale, killMs: 0 };
  const results: Result[] = [];
  for (const [name, published] of Object.entries(WORKLOADS)) {
    const workload = { ...published, rate: published.rate * share };
    const runs = await alternateAmong(SIDES, { title: `workload ${name}`, rounds }, (side) =>
      side === "Valkey"
        ? runWorkload(workload, peer, {})
        : runWorkload(workload, own, {
            checkout: packageFolder(),
            portMode: side === "Ringhold" ? undefined : side,
          }),
    );
    const measured = eachRound(runs.Ringhold, ({ steady }) => steady.serverCpuMicros);
    const planned = formatCount(plannedMicros(workload, packageFolder()));
    console.log(`workload ${name}: the nodes took ${measured} µs a call; ringhold plan estimates ${planned}`);
    results.push({ name, workload, runs });
  }
  const note = share === 1 ? undefined : `These rates are ${share} of the published ones.`;
  return { head: HEAD, rows: results.flatMap(rowsOf), note, summary: summarize(results, share) };
}

function rowsOf({ name, workload, runs }: Result): string[][] {
  return SIDES.map((side) => [
    side === "Ringhold" ? `${name}: ${describe(workload)}` : "",
    side === "Ringhold" || side === "Valkey" ? side : PORT_TITLES[side],
    eachRound(runs[side], failedIn),
    spread(runs[side], ({ steady }) => steady.p99Ms),
    side === "Valkey" ? "" : spread(runs[side], ({ kill }) => kill.p99Ms),
    spread(runs[side], ({ steady }) => steady.serverCpuMicros),
    spread(runs[side], ({ steady }) => steady.clientCpuMicros),
  ]);
}

function summarize(results: readonly Result[], share: number): SummaryRow {
  const all = results
    .flatMap(({ workload, runs }) =>
      figuresOf(runs.Ringhold, failedIn).map((failed) => ({ workload, failed })),
    )
    .sort((left, right) => left.failed - right.failed);
  const [best, worst] = [all[0], all.at(-1)];
  if (best === undefined || worst === undefined) throw new Error("No run of Ringhold was completed");
  const asGood = all.filter(({ failed }) => failed === best.failed).length;
  const started = results.flatMap(({ runs }) => runs.Ringhold).length;
  const rates = share === 1 ? "" : `, at ${share} of the published rates`;
  return [
    SUMMARY_LABELS.production,
    `${formatCount(best.failed)} (${asGood} of ${started} runs${rates})`,
    worst.failed === 0 ? "0" : `${formatCount(worst.failed)} (${describe(worst.workload)})`,
  ];
}

function failedIn(phases: Phases): number {
  return PHASES.reduce((sum, phase) => sum + phases[phase].wrong, 0);
}

function describe({ rate, valueBytes, operation }: Workload): string {
  return `${formatCount(rate)}/s, ${formatCount(valueBytes)} B, ${Math.round(100 * shareOf(operation, "get"))} % gets`;
}
