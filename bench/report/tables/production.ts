// The production workloads, from a cold start and through a kill, with the SDK and at the Redis port.
//
// A run takes over 20 s, so the SDK has two, and each other side one. `bench/production.ts` can run more.

import { formatCount } from "../../../src/base/text/text-table.ts";
import { shareOf } from "../../../src/benchmarks/load/mix.ts";
import { packageFolder } from "../../../src/local/package-folder.ts";
import { PORT_MODES } from "../../lib/redis-port.ts";
import { plannedMicros } from "../../production/planned-micros.ts";
import { PHASES, type Phases, type RunSize, runWorkload } from "../../production/run-workload.ts";
import { WORKLOADS, type Workload } from "../../production/workloads.ts";
import { eachRound, failedOf, formatCost } from "../figures.ts";
import { type Method, type Runs, runInOrder, type Side } from "../method.ts";
import type { Table } from "../table.ts";

const HEAD = [
  "workload",
  "failed",
  "at the Redis port",
  "unordered",
  "p99, ms",
  "after the kill",
  "Valkey's p99",
  "µs",
  "Valkey's µs",
];

/** Workload 4 is left out: it is like 29, at half the rate. */
const NAMES = ["8", "12", "14", "22", "29"] as const;
const ORDER: readonly Side[] = ["Ringhold", "Valkey", ...PORT_MODES, "Ringhold"];

interface Run extends Phases {
  readonly failed: number;
  /** The answered ones are rounded to three digits, being computed from rates and planned lengths. */
  readonly calls: number;
}

type RunsBySide = Readonly<Record<Side, Runs<Run>>>;

export async function measure({ scale, share }: Method): Promise<Table> {
  const rows: string[][] = [];
  const peerRuns: (Run | undefined)[] = [];
  for (const name of NAMES) {
    const published = WORKLOADS[name]!; // the name is one of its keys
    const workload = { ...published, rate: published.rate * share };
    const runs = await runInOrder(ORDER, `workload ${name}`, (side) => run(side, workload, scale));
    const measured = eachRound(runs.Ringhold, ({ steady }) => steady.serverCpuMicros);
    const planned = formatCount(plannedMicros(workload, packageFolder()));
    console.log(`workload ${name}: the nodes took ${measured} µs a call; ringhold plan estimates ${planned}`);
    rows.push([`${name}: ${describe(workload)}`, ...cellsOf(runs)]);
    peerRuns.push(...runs.Valkey);
  }
  return { head: HEAD, rows, note: noteOn(peerRuns, share) };
}

async function run(side: Side, workload: Workload, scale: number): Promise<Run> {
  const own: Required<RunSize> = {
    keys: 20_000 * scale,
    startMs: 13_000 * scale,
    phaseMs: 3_000 * scale,
    killMs: 3_000 * scale,
  };
  // Only Valkey's clients need a warm-up, and they would not notice the loss of a replica.
  const size = side === "Valkey" ? { ...own, startMs: 4_000 * scale, killMs: 0 } : own;
  const phases = await runWorkload(workload, size, {
    checkout: side === "Valkey" ? undefined : packageFolder(),
    portMode: PORT_MODES.find((mode) => mode === side),
  });
  const ms = { start: size.startMs, steady: size.phaseMs, kill: size.killMs };
  const failed = PHASES.reduce((sum, phase) => sum + phases[phase].wrong, 0);
  const answered = PHASES.reduce(
    (sum, phase) => sum + (phases[phase].operationsPerSecond * ms[phase]) / 1_000,
    0,
  );
  return { failed, calls: Number(answered.toPrecision(3)) + failed, ...phases };
}

function cellsOf(runs: RunsBySide): string[] {
  const cost = ({ steady }: Run): [number, number] => [steady.clientCpuMicros, steady.serverCpuMicros];
  return [
    failedOf(runs.Ringhold),
    ...PORT_MODES.map((mode) => eachRound(runs[mode], ({ failed }) => failed)),
    eachRound(runs.Ringhold, ({ steady }) => steady.p99Ms),
    eachRound(runs.Ringhold, ({ kill }) => kill.p99Ms),
    eachRound(runs.Valkey, ({ steady }) => steady.p99Ms),
    formatCost(runs.Ringhold, cost),
    formatCost(runs.Valkey, cost),
  ];
}

function noteOn(peer: Runs<Run>, share: number): string {
  const failures = peer.every((run) => run?.failed === 0) ? "none" : eachRound(peer, ({ failed }) => failed);
  return `Failed on Valkey: ${failures}.${share === 1 ? "" : ` These rates are ${share} of the published ones.`}`;
}

function describe({ rate, valueBytes, operation }: Workload): string {
  return `${formatCount(rate)}/s, ${formatCount(valueBytes)} B, ${Math.round(100 * shareOf(operation, "get"))} % gets`;
}
