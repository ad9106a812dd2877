// Runs one deployment scenario under load, and checks failed calls, lost keys and timings against limits.

import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeOptions } from "../../src/index.ts";
import { waitFor } from "../../src/local/wait.ts";
import { type Check, check, latencyGoal, performanceCheck, type ScenarioResult } from "../scenarios.ts";
import { type Instance, PATIENCE_MS } from "./instance.ts";
import { Platform } from "./platform.ts";
import { Traffic } from "./traffic.ts";

/** Kubernetes and ECS send SIGKILL this long after SIGTERM. */
const STOP_MS_MAX = 30_000;
const WRITABLE_MS_MAX = 15_000;
/** How long the load runs before the change, and how long writes must succeed again after it. */
const CALM_MS = 2_000;

export interface LifecycleOptions {
  /** Options for every node. Tests raise the timeouts, so that a slow machine fails no safety check. */
  readonly overrides?: NodeOptions;
  readonly onProgress?: (line: string) => void;
}

/** A deployment scenario: a change to an application's instances, and the losses that it may cause. */
export interface Lifecycle {
  readonly title: string;
  /** Whether calls may fail, and whether keys may be lost. An outdated value is never allowed. */
  readonly mayLose: "nothing" | "calls" | "calls and keys";
  /** Starts the first instances. */
  readonly setUp: (platform: Platform) => Promise<Instance[]>;
  /** Starts, stops or kills instances while the load runs. */
  readonly change: (platform: Platform, first: readonly Instance[]) => Promise<Observed> | Promise<void>;
}

export interface Observed {
  /** The `performance.now()` time at which the replacements for crashed instances were started. */
  readonly replacedMs?: number;
  readonly checks?: readonly Check[];
}

type Findings = Pick<ScenarioResult, "checks" | "failures">;

export function runLifecycle(lifecycle: Lifecycle, options: LifecycleOptions): Promise<ScenarioResult> {
  return runOnPlatform(lifecycle.title, options, async (platform) => {
    const traffic = new Traffic(platform);
    const first = await lifecycle.setUp(platform);
    await untilSettled(platform);
    await traffic.start();
    let observed: Observed;
    try {
      await sleep(CALM_MS);
      observed = (await lifecycle.change(platform, first)) ?? {};
      await untilSettled(platform);
      await untilWritable(traffic);
    } finally {
      await traffic.stop();
    }
    return judge({ ...lifecycle, ...observed }, platform, traffic);
  });
}

/** Runs a scenario on a new platform. If it throws or a check fails, the result names a file of logs. */
export function runOnPlatform(
  title: string,
  { overrides = {}, onProgress }: LifecycleOptions,
  use: (platform: Platform) => Promise<Findings>,
): Promise<ScenarioResult> {
  return Platform.with(overrides, async (platform) => {
    const startMs = performance.now();
    const { checks, failures } = await use(platform).catch((error: Error) => ({
      checks: [check("runs that could not finish", 1, 0)],
      failures: [error.message, ...platform.faults],
    }));
    const isKept = checks.every((each) => each.isKept);
    onProgress?.(
      `${title}: ${isKept ? "kept" : "MISSED"}, ${Math.round((performance.now() - startMs) / 1000)} s`,
    );
    const result = { scenario: title, rounds: [], verdict: undefined, checks };
    return { ...result, failures: isKept ? [] : [`the logs are in ${saveLog(platform)}`, ...failures] };
  });
}

/** Waits until the hash ring contains exactly the serving instances, and all data is fully replicated. */
export async function untilSettled(platform: Platform): Promise<void> {
  let verdicts: string[] = [];
  await waitFor(
    async () => {
      const statuses = await platform.statuses();
      verdicts = statuses.map(({ id, verdict }) => `${id}: ${verdict}`);
      return statuses.every(({ isReady, slotsUnderReplicated, members }) => {
        const inRing = members.filter(({ slotsReplicated }) => slotsReplicated > 0);
        return isReady && slotsUnderReplicated === 0 && inRing.length === statuses.length;
      });
    },
    {
      what: "the ring to settle",
      timeoutMs: PATIENCE_MS,
      intervalMs: 250,
      explain: () => verdicts.join("; "),
    },
  );
}

async function untilWritable(traffic: Traffic): Promise<void> {
  const startMs = performance.now();
  await waitFor(() => performance.now() - Math.max(startMs, traffic.writableSinceMs) >= CALM_MS, {
    what: "writes to succeed",
    timeoutMs: PATIENCE_MS,
    explain: () => traffic.failures.at(-1) ?? "",
  });
}

async function judge(
  { mayLose, replacedMs, checks = [] }: Lifecycle & Observed,
  platform: Platform,
  traffic: Traffic,
): Promise<Findings> {
  const { lost, wrong } = await traffic.audit();
  const { failures, staleReads, missedKeys, writableSinceMs } = traffic;
  const lostMax = mayLose === "calls and keys" ? undefined : 0;
  const last =
    replacedMs === undefined
      ? latencyGoal("slowest stop, ms", platform.stopMsMax, STOP_MS_MAX)
      : latencyGoal("writes work after, ms", Math.max(0, writableSinceMs - replacedMs), WRITABLE_MS_MAX);
  return {
    checks: [
      performanceCheck(
        `failed calls of ${traffic.calls}`,
        failures.length,
        mayLose === "nothing" ? 0 : undefined,
      ),
      check("keys lost", lost.length, lostMax),
      check("old values in the end", wrong.length, 0),
      // Not a safety check: a cache may miss, but must not return an old value.
      performanceCheck("keys missed under load", missedKeys.size, lostMax),
      check("old values read under load", staleReads.length, 0),
      check("failed starts and crashes", platform.faults.length, 0),
      latencyGoal("slowest start, ms", platform.startMsMax, undefined),
      last,
      ...checks,
    ],
    failures: [...platform.faults, ...wrong, ...staleReads, ...failures].slice(0, 10),
  };
}

function saveLog({ log }: Platform): string {
  const file = join(mkdtempSync(join(tmpdir(), "ringhold-logs-")), "lifecycle.log");
  writeFileSync(file, `${log.join("\n")}\n`);
  return file;
}
