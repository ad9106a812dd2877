// What callers notice when a fourth node joins, beside Valkey's atomic slot migration.

import { startRedis } from "../../../src/benchmarks/rebalance/redis.ts";
import { startRinghold } from "../../../src/benchmarks/rebalance/ringhold.ts";
import { runScenario } from "../../../src/benchmarks/rebalance/scenario.ts";
import { TIMEOUT_MS } from "../../lib/timeout.ts";
import { failedOf, spread } from "../figures.ts";
import { alternate, MAIN_SIDES, type MainSide, type Method } from "../method.ts";
import type { Table } from "../table.ts";

const FIGURES = ["copies", "seconds", "beforeP99Ms", "p99Ms", "maxMs"] as const;
type Result = Readonly<Record<"failed" | "calls" | (typeof FIGURES)[number], number>>;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const runs = await alternate(MAIN_SIDES, { title: "join", rounds }, (side) => join(side, scale));
  return {
    head: [
      "cache",
      "failed",
      "copies moved",
      "seconds",
      "p99 before, ms",
      "p99 meanwhile, ms",
      "slowest call, ms",
    ],
    rows: MAIN_SIDES.map((side) => [
      side,
      failedOf(runs[side]),
      ...FIGURES.map((figure) => spread(runs[side], (run) => run[figure])),
    ]),
  };
}

async function join(side: MainSide, scale: number): Promise<Result> {
  const options = { nodes: 3, keys: 100_000 * scale, valueBytes: 100, copies: 3, callTimeoutMs: TIMEOUT_MS };
  const subject = await (side === "Ringhold"
    ? startRinghold(options)
    : startRedis({ ...options, isAtomic: true }));
  try {
    const scenario = {
      rate: 2_000,
      steps: ["add"],
      quietMs: 2_000 * scale,
      onProgress: console.log,
    } as const;
    const { phases, load, verdict } = await runScenario(subject, { ...options, ...scenario });
    console.log(`${side}: ${JSON.stringify(verdict)}`);
    const [before, during] = phases;
    if (before === undefined || during?.moved === undefined) throw new Error("The scenario added no node");
    return {
      failed: load.failed + load.skipped + load.missedReads,
      calls: load.calls + load.skipped,
      copies: during.moved.keysMoved,
      seconds: during.moved.moveMs / 1_000,
      beforeP99Ms: before.stats.p99Ms,
      p99Ms: during.stats.p99Ms,
      maxMs: during.stats.maxMs,
    };
  } finally {
    await subject.stop();
  }
}
