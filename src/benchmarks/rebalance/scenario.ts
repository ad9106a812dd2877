// The rebalance scenario: fill a cluster, start a steady load, take the steps (add a node, remove it, ...)
// with a quiet period before and after each, then verify every key against the acknowledged writes. Calls
// follow a fixed schedule (open loop).

import { setTimeout as sleep } from "node:timers/promises";
import { withBulkRetries } from "../load/bulk-retries.ts";
import { percentOf, withProgress } from "../progress.ts";
import { LoadGenerator, type LoadResult, type Verdict } from "../traffic/load-generator.ts";
import { saturationWarning } from "./saturation.ts";
import type { Moved, Step, Subject } from "./system-under-test.ts";
import { type Bucket, type SpanStats, Timeline } from "./timeline.ts";

export interface ScenarioOptions {
  readonly keys: number;
  readonly valueBytes: number;
  /** Calls per second. */
  readonly rate: number;
  readonly steps: readonly Step[];
  /** Quiet period in milliseconds before the first step, between steps and after the last one. */
  readonly quietMs: number;
  readonly onProgress: (line: string) => void;
}

export interface Phase {
  /** The phase's label in the report, such as `before`, `add` or `after add`. */
  readonly name: string;
  /** Whether a node is added, removed or killed in this phase, as opposed to a quiet period. */
  readonly isMove: boolean;
  readonly fromSeconds: number;
  readonly toSeconds: number;
  readonly stats: SpanStats;
  /** The data that was moved; absent for a quiet period. */
  readonly moved?: Moved;
}

/** The benchmark results of one system (Ringhold or Redis Cluster). */
export interface SubjectResult {
  readonly subject: string;
  readonly description: string;
  readonly copies: number;
  readonly keys: number;
  readonly fillSeconds: number;
  readonly phases: readonly Phase[];
  readonly buckets: readonly Bucket[];
  readonly load: LoadResult;
  readonly verdict: Verdict;
  /** Present if the machine was saturated before the first step. */
  readonly warning?: string | undefined;
}

type Describe = (elapsedMs: number) => string | Promise<string>;

/** Lets JIT compilation and connections settle before measuring. */
const WARM_UP_MS = 3_000;
/** Time covered by one point of the chart. At 2,000 calls a second, each p99 is based on 500 calls. */
const BUCKET_MS = 250;

/** Runs the scenario once. The caller must stop the cluster afterwards. */
export async function runScenario(subject: Subject, options: ScenarioOptions): Promise<SubjectResult> {
  const { keys, valueBytes, rate, steps, quietMs, onProgress } = options;
  const timeline = new Timeline();
  const print = (line: string): void => onProgress(`${subject.name}: ${line}`);
  const stage = <T>(work: Promise<T>, describe: Describe): Promise<T> =>
    withProgress(work, { describe, print });
  const bulk = { keys: 0, retries: 0 };
  const retries = (): string => (bulk.retries === 0 ? "" : `; batches retried: ${bulk.retries}`);
  const target = withBulkRetries(subject.target, {
    onKeys: (count) => {
      bulk.keys += count;
    },
    onRetry: () => bulk.retries++,
  });
  const load = new LoadGenerator(target, { keys, valueBytes, rate, onCall: timeline.add });
  const fillStartMs = performance.now();
  await stage(
    load.fill(),
    () => `${bulk.keys} of ${keys} keys written, ${percentOf(bulk.keys / keys)}${retries()}`,
  );
  const fillSeconds = (performance.now() - fillStartMs) / 1000;
  print(`${keys} keys written in ${fillSeconds.toFixed(1)} s${retries()}`);
  load.start();
  try {
    await sleep(WARM_UP_MS);
    load.takeResult();
    const originMs = performance.now();
    const phases: Phase[] = [];
    const phase = async (name: string, step?: Step): Promise<void> => {
      const fromMs = performance.now();
      const moved = await stage(step ? subject.take(step) : sleep(quietMs, undefined), async (elapsedMs) => {
        const done = step
          ? await subject.progress().catch(() => "no answer")
          : percentOf(elapsedMs / quietMs);
        return `measuring "${name}", ${done}`;
      });
      const toMs = performance.now();
      const stats = timeline.span(fromMs, toMs);
      const [fromSeconds, toSeconds] = [(fromMs - originMs) / 1000, (toMs - originMs) / 1000];
      const isMove = moved !== undefined;
      phases.push({ name, isMove, fromSeconds, toSeconds, stats, ...(isMove ? { moved } : {}) });
      print(phaseLine(phases.at(-1)!));
    };
    await phase("before");
    const warning = saturationWarning(phases[0]!.stats, options);
    if (warning !== undefined) print(warning);
    for (const step of steps) {
      await phase(step, step);
      if (subject.untilMovedKeysDropped)
        await stage(subject.untilMovedKeysDropped(), () => "waiting for moved keys to be dropped");
      await phase(`after ${step}`);
    }
    const endMs = performance.now();
    const result = await stage(load.stop(), () => "waiting for overdue calls");
    print("comparing every key with what was acknowledged");
    const verdict = await stage(
      load.verify(),
      () => `${bulk.keys - keys} keys compared, ${percentOf(bulk.keys / keys - 1)}${retries()}`,
    );
    // Count again, to include the calls that were still unanswered when their phase ended.
    for (const [index, each] of phases.entries()) {
      const stats = timeline.span(originMs + each.fromSeconds * 1000, originMs + each.toSeconds * 1000);
      phases[index] = { ...each, stats };
    }
    const { name, description, copies } = subject;
    const buckets = timeline.buckets(originMs, endMs, BUCKET_MS);
    return {
      subject: name,
      description,
      copies,
      keys,
      fillSeconds,
      phases,
      buckets,
      load: result,
      verdict,
      warning,
    };
  } finally {
    await load.stop();
  }
}

function phaseLine({ name, fromSeconds, toSeconds, stats, moved }: Phase): string {
  const seconds = (toSeconds - fromSeconds).toFixed(1);
  const keys =
    moved === undefined ? "" : `, ${moved.keysMoved} copies in ${(moved.moveMs / 1000).toFixed(1)} s`;
  if (stats.calls === 0) return `${name} ${seconds} s${keys}: none of its calls has been answered yet`;
  return `${name} ${seconds} s${keys}: p50 ${stats.p50Ms.toFixed(2)} p99 ${stats.p99Ms.toFixed(2)} p99.9 ${stats.p999Ms.toFixed(2)} max ${stats.maxMs.toFixed(0)} ms, ${stats.failed} failed, ${stats.missed} missed`;
}
