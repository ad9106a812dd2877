// What an application's calls take while another process runs a batch job on the same cache.

import { summarize } from "../../../src/benchmarks/load/measurement.ts";
import { TIMEOUT_MS } from "../../lib/timeout.ts";
import { startCaller } from "../caller.ts";
import { failedOf, spread, totalOf } from "../figures.ts";
import { alternate, MAIN_SIDES, type MainSide, type Method, type Runs, type Side } from "../method.ts";
import { keepTo } from "../overload/cores.ts";
import { startServers } from "../servers.ts";
import { p99Cell, summaryRow } from "../summary.ts";
import type { Table } from "../table.ts";

const JOBS = ["sets", "documents", "increments"] as const;
type Job = (typeof JOBS)[number];
const RUN_MS = 5_000;

type Result = Readonly<
  Record<"calls" | "failed" | "p50Ms" | "p99Ms" | "keysPerSecond" | "failedBatches", number>
>;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const areApart = keepTo("first");
  const sides = { Ringhold: await start("Ringhold", areApart), Valkey: await start("Valkey", areApart) };
  const runs = new Map<Job, Record<Side, Runs<Result>>>();
  for (const job of JOBS) {
    const run = (side: MainSide): Promise<Result> => sides[side].run(job, scale * RUN_MS);
    await alternate(MAIN_SIDES, { title: `${job}, warm-up`, rounds: 1 }, run);
    runs.set(job, await alternate(MAIN_SIDES, { title: job, rounds }, run));
  }
  for (const side of MAIN_SIDES) await sides[side].stop();
  return jobTable(runs);
}

/** Returns the table of these runs. The README gets the job of sets. */
export function jobTable(runs: ReadonlyMap<Job, Readonly<Record<Side, Runs<Result>>>>): Table {
  const sets = runs.get("sets")!;
  return {
    head: ["job", "cache", "failed", "p50, ms", "p99, ms", "the job's keys a second"],
    rows: [...runs].flatMap(([job, bySide]) => MAIN_SIDES.map((side) => [job, side, ...cells(bySide[side])])),
    summary: [summaryRow("job", { own: sets.Ringhold, peer: sets.Valkey }, p99Cell)],
  };
}

function cells(runs: Runs<Result>): string[] {
  const failedBatches = totalOf(runs, (run) => run.failedBatches);
  return [
    failedOf(runs),
    spread(runs, (run) => run.p50Ms),
    spread(runs, (run) => run.p99Ms),
    spread(runs, (run) => run.keysPerSecond) + (failedBatches > 0 ? `; ${failedBatches} batches failed` : ""),
  ];
}

interface Subject {
  run(job: Job, ms: number): Promise<Result>;
  stop(): Promise<void>;
}

async function start(side: MainSide, areApart: boolean): Promise<Subject> {
  const servers = await startServers(side);
  const client =
    side === "Valkey"
      ? ({ client: "ioredis", timeoutMs: TIMEOUT_MS } as const)
      : { client: "ringhold" as const };
  const task = { target: { ...client, addresses: servers.addresses }, areApart };
  const [application, worker] = [await startCaller(task), await startCaller(task)];
  return {
    async run(job, ms) {
      const [users, batches] = await Promise.all([application.run({ ms }, "users"), worker.run({ ms }, job)]);
      const { wrong: failed, p50Ms, p99Ms } = summarize([users]);
      const { operationsPerSecond: keysPerSecond, wrong: failedBatches } = summarize([batches]);
      return { calls: users.calls, failed, p50Ms, p99Ms, keysPerSecond, failedBatches };
    },
    async stop() {
      for (const each of [application, worker, servers]) await each.stop();
    },
  };
}
