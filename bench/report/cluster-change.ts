// Measures one step of `ringhold bench rebalance`, for the tables of a join and a restart.

import { runScenario } from "../../src/benchmarks/rebalance/scenario.ts";
import type { Step, Subject } from "../../src/benchmarks/rebalance/system-under-test.ts";
import { TIMEOUT_MS } from "../lib/timeout.ts";
import { eachRound, failedOf, spread } from "./figures.ts";
import type { Runs } from "./method.ts";

export const CLUSTER = { nodes: 3, valueBytes: 100, copies: 3, callTimeoutMs: TIMEOUT_MS } as const;

export const CHANGE_HEAD = [
  "failed",
  "lost keys",
  "copies moved",
  "seconds to move them",
  "p99 before, ms",
  "p99 meanwhile, ms",
  "slowest call, ms",
] as const;
const FIGURES = ["copies", "seconds", "beforeP99Ms", "p99Ms", "maxMs"] as const;

export type Change = Readonly<
  Record<"failed" | "calls" | "lost" | "startSeconds" | "copiesPerSecond" | (typeof FIGURES)[number], number>
>;

interface Plan {
  readonly step: Step;
  readonly keys: number;
  /** Multiplies the quiet periods. */
  readonly scale: number;
}

/** Fills the cluster, takes the step under load, and stops the cluster. */
export async function measureChange(subject: Subject, { step, keys, scale }: Plan): Promise<Change> {
  try {
    const scenario = { keys, rate: 2_000, steps: [step], quietMs: 2_000 * scale, onProgress: console.log };
    const { phases, load, verdict } = await runScenario(subject, { ...CLUSTER, ...scenario });
    console.log(`${subject.name}: ${JSON.stringify(verdict)}`);
    const [before, during] = phases;
    if (before === undefined || during?.moved === undefined)
      throw new Error(`The step ${step} was not taken`);
    return {
      failed: load.failed + load.skipped + load.missedReads,
      calls: load.calls + load.skipped,
      lost: verdict.lost,
      copies: during.moved.keysMoved,
      startSeconds: during.moved.startMs / 1_000,
      // A copy that is sent twice counts once.
      copiesPerSecond:
        (1_000 * Math.min(during.moved.keysMoved, during.moved.keysPlanned)) / during.moved.moveMs,
      seconds: during.moved.moveMs / 1_000,
      beforeP99Ms: before.stats.p99Ms,
      p99Ms: during.stats.p99Ms,
      maxMs: during.stats.maxMs,
    };
  } finally {
    await subject.stop();
  }
}

/** Returns the cells below {@link CHANGE_HEAD}. */
export function changeCells(runs: Runs<Change>): string[] {
  return [
    failedOf(runs),
    eachRound(runs, (run) => run.lost),
    ...FIGURES.map((figure) => spread(runs, (run) => run[figure])),
  ];
}
