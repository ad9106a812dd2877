// Chaos scenarios that kill, pause and restart real node processes under load. Each starts its own cluster on
// free ports, and returns a list of checks: a measured value, its limit, and whether it passed. The safety
// checks are those of docs/guarantees.md. Tests run fewer and shorter rounds, and assert only those.

import { setTimeout as sleep } from "node:timers/promises";
import { CacheError } from "../src/base/errors.ts";
import { LoadGenerator, type LoadResult, type Verdict } from "../src/benchmarks/traffic/load-generator.ts";
import { startCluster, type TestCluster } from "../src/testing/index.ts";
import { loadTarget } from "./load-target.ts";

/** The length and load of a chaos scenario. */
export interface ScenarioOptions {
  /** How many times the fault is injected. @default 10 */
  readonly rounds?: number | undefined;
  /** Calls a second. @default 2000 */
  readonly rate?: number;
  /** The number of keys that the load uses. @default 20000 */
  readonly keys?: number | undefined;
  /** How long the load runs undisturbed before and after each fault, in milliseconds. @default 1500 */
  readonly calmMs?: number;
  readonly onProgress?: (line: string) => void;
}

/** A measured value, compared with its limit. */
export interface Check {
  readonly what: string;
  readonly seen: number;
  /** The highest value that passes; `undefined` if the value is only reported. */
  readonly limit: number | undefined;
  readonly isKept: boolean;
  /** A `safety` check must pass on any machine. Tests ignore `performance` checks, which depend on speed. */
  readonly kind: "safety" | "performance";
  /** Set for a limit on time that the manual does not promise. */
  readonly isLatencyGoal?: boolean;
}

/** The measurements of one round, in which one fault is injected and repaired. */
export interface Round {
  readonly node: string;
  readonly load: LoadResult;
  /** The longest caller stall between the fault and the start of its repair, such as a restart. */
  readonly hurtSilenceMs: number;
  /** Milliseconds until all other nodes considered the node dead; `undefined` if this was not measured. */
  readonly deadMs: number | undefined;
}

/** The measurements, checks and example failures of one chaos scenario. */
export interface ScenarioResult {
  readonly scenario: string;
  readonly rounds: readonly Round[];
  readonly verdict: Verdict | undefined;
  readonly checks: readonly Check[];
  readonly failures: readonly string[];
}

const NODES = 5;
/** A long `deadGrace` keeps failed nodes in the ring: the scenarios test failover, not rebalancing. */
export const CLUSTER = { nodes: NODES, node: { deadGrace: "10m" }, relays: false };
/** The timeout is long, so that a busy machine fails no call. Separate checks limit how long calls stall. */
const CALL_TIMEOUT_MS = 5_000;
/** The longest allowed stall after a crash. It is short, because the kernel closes the sockets at once. */
const KILL_SILENCE_MS_MAX = 250;
/** The longest allowed stall for a paused node. Its sockets stay open, so only a timeout detects it. */
const PAUSE_SILENCE_MS_MAX = 500;
const DEAD_MS_MAX = 5_000;
/** How long a client may take to recover after a full outage. Only a hung client should exceed this. */
const RECOVERY_TIMEOUT_MS = 30_000;

/** In each round, kills one of five nodes with SIGKILL under load, and then restarts it. */
export function killOne(options: ScenarioOptions = {}): Promise<ScenarioResult> {
  return runRounds("SIGKILL one of five, quorum writes", options, {
    silenceMsMax: KILL_SILENCE_MS_MAX,
    hurt: killUntilDead,
    mend: restartUntilSafe,
  });
}

/** Kills one of five nodes per round under `async` writes. Lost writes are reported, but allowed. */
export function killOneAsync(options: ScenarioOptions = {}): Promise<ScenarioResult> {
  return runRounds("SIGKILL one of five, async writes", options, {
    silenceMsMax: KILL_SILENCE_MS_MAX,
    write: "async",
    hurt: killUntilDead,
    mend: restartUntilSafe,
  });
}

/** In each round, pauses one of five nodes with SIGSTOP for a few seconds under load. */
export function pauseOne(
  options: ScenarioOptions & { readonly pauseMs?: number } = {},
): Promise<ScenarioResult> {
  return runRounds("SIGSTOP one of five, quorum writes", options, {
    silenceMsMax: PAUSE_SILENCE_MS_MAX,
    hurt: async (cluster, name) => {
      await cluster.pause(name);
      await sleep(options.pauseMs ?? 5_000);
      await cluster.resume(name);
      return undefined;
    },
    mend: (cluster) => cluster.untilSafe(),
  });
}

/** Restarts all five nodes one at a time with SIGTERM under load, as in a rolling upgrade. */
export function rollingRestart(options: ScenarioOptions = {}): Promise<ScenarioResult> {
  return roll("rolling restart with SIGTERM", "SIGTERM", options);
}

/**
 * Kills and restarts all five nodes in turn, and waits for `/safez` to report full replication in between. No
 * data may be lost, although the nodes store nothing on disk.
 */
export function rollingKill(options: ScenarioOptions = {}): Promise<ScenarioResult> {
  return roll("rolling SIGKILL, gated on /safez", "SIGKILL", options);
}

function roll(
  scenario: string,
  signal: "SIGTERM" | "SIGKILL",
  given: ScenarioOptions,
): Promise<ScenarioResult> {
  const options = { ...given, rounds: given.rounds ?? NODES };
  return runRounds(scenario, options, {
    silenceMsMax: KILL_SILENCE_MS_MAX,
    isBackToBack: true,
    hurt: (cluster, name) => cluster.kill(name, signal).then(() => undefined),
    mend: restartUntilSafe,
  });
}

/**
 * Kills all nodes, and checks that calls fail by their deadline with an error that lists the addresses tried.
 * Then restarts one node, and checks that the next call succeeds.
 */
export async function killAll(
  options: Pick<ScenarioOptions, "onProgress"> & { readonly timeoutMs?: number } = {},
): Promise<ScenarioResult> {
  const timeoutMs = options.timeoutMs ?? 1_000;
  await using cluster = await startCluster({ ...CLUSTER, nodes: 3 });
  const cache = await cluster.connect({ timeout: timeoutMs });
  await cache.set("before", "x");
  for (const name of cluster.names) await cluster.kill(name);
  options.onProgress?.("all nodes killed");

  const calls = { get: () => cache.get("k"), set: () => cache.set("k", "v") };
  const failures: string[] = [];
  const checks: Check[] = [];
  for (const [kind, call] of Object.entries(calls)) {
    const startMs = performance.now();
    const error = await call().catch((reason: unknown) => reason);
    const tookMs = performance.now() - startMs;
    failures.push(
      `${kind}: ${error instanceof CacheError ? `${error.code} ${error.message}` : String(error)}`,
    );
    const isNamed =
      error instanceof CacheError &&
      error.code === "ERR_UNREACHABLE" &&
      cluster.url
        .replace("ringhold://", "")
        .split(",")
        .every((address) => error.message.includes(address));
    checks.push(check(`${kind}: not ERR_UNREACHABLE with every address`, isNamed ? 0 : 1, 0));
    checks.push(performanceCheck(`${kind}: ms past its deadline`, Math.max(0, tookMs - timeoutMs), 100));
  }
  await cluster.restart(cluster.names[0]!);
  options.onProgress?.("one node is back");
  const startMs = performance.now();
  const isSet = await cache
    .set("after", "y")
    .catch((error) => void failures.push(`after the return: ${error}`));
  checks.push(performanceCheck("first call after the return: failed", isSet ? 0 : 1, 0));
  checks.push(latencyGoal("first call after the return: ms", performance.now() - startMs, timeoutMs));
  const isServed = await cache.set("later", "z", { timeout: RECOVERY_TIMEOUT_MS }).catch(() => false);
  checks.push(check("client did not recover", isServed ? 0 : 1, 0));
  return { scenario: "all nodes dead, one comes back", rounds: [], verdict: undefined, checks, failures };
}

interface Fault {
  readonly silenceMsMax: number;
  readonly write?: "async" | "quorum";
  /** Whether each fault follows immediately after the previous one is repaired. */
  readonly isBackToBack?: boolean;
  /** Injects the fault. Resolves to the milliseconds until the node was declared dead, if measured. */
  readonly hurt: (cluster: TestCluster, name: string) => Promise<number | undefined>;
  readonly mend: (cluster: TestCluster, name: string) => Promise<void>;
}

async function killUntilDead(cluster: TestCluster, name: string): Promise<number> {
  await cluster.kill(name);
  const killedMs = performance.now();
  await cluster.untilDead(name);
  return performance.now() - killedMs;
}

async function restartUntilSafe(cluster: TestCluster, name: string): Promise<void> {
  await cluster.restart(name);
  await cluster.untilSafe();
}

async function runRounds(
  scenario: string,
  options: ScenarioOptions,
  { silenceMsMax, write, isBackToBack = false, hurt, mend }: Fault,
): Promise<ScenarioResult> {
  const { rounds: count = 10, rate = 2_000, keys = 20_000, calmMs = 1_500, onProgress } = options;
  await using cluster = await startCluster(CLUSTER);
  const cache = await cluster.connect({ timeout: CALL_TIMEOUT_MS, write });
  const load = new LoadGenerator(loadTarget(cache), { keys, rate });
  await load.fill();
  load.start();
  const rounds: Round[] = [];
  try {
    await sleep(calmMs);
    for (let round = 0; round < count; round++) {
      const node = cluster.names[round % NODES]!;
      load.takeLongestStallMs();
      const deadMs = await hurt(cluster, node);
      if (!isBackToBack) await sleep(calmMs);
      const hurtSilenceMs = load.takeLongestStallMs();
      await mend(cluster, node);
      if (!isBackToBack) await sleep(calmMs);
      rounds.push({ node, load: load.takeResult(), hurtSilenceMs, deadMs });
      onProgress?.(roundLine(scenario, rounds.length, rounds.at(-1)!));
    }
  } finally {
    await load.stop();
  }
  const rest = load.result();
  const verdict = await load.verify();
  const failures = [
    ...rounds.flatMap(({ load: { failures, staleExamples } }) => [...failures, ...staleExamples]),
    ...verdict.examples,
  ];
  const results = [...rounds.map((round) => round.load), rest];
  return {
    scenario,
    rounds,
    verdict,
    failures,
    checks: [
      ...loadChecks(results, silenceMsMax, write),
      ...lossChecks(verdict, write),
      ...deadChecks(rounds),
    ],
  };
}

/**
 * Returns the checks on what callers saw: failed calls, skipped calls, stalls and stale reads.
 *
 * @param silenceMsMax The longest allowed stall; `undefined` to report stalls without a limit
 */
export function loadChecks(
  results: readonly LoadResult[],
  silenceMsMax: number | undefined,
  write?: Fault["write"],
): Check[] {
  const sum = (field: "failed" | "skipped" | "staleReads"): number =>
    results.reduce((total, result) => total + result[field], 0);
  return [
    performanceCheck("failed calls", sum("failed"), 0),
    performanceCheck("calls never made", sum("skipped"), 0),
    latencyGoal(
      "longest silence, ms",
      Math.max(...results.map((result) => result.silenceMaxMs)),
      silenceMsMax,
    ),
    // A crash may lose an acknowledged `async` write, and reads then return the previous value.
    check("stale reads", sum("staleReads"), write === "async" ? undefined : 0),
  ];
}

/** Returns the checks that no acknowledged write was lost, and that no value appeared without a write. */
export function lossChecks(verdict: Verdict, write?: Fault["write"]): Check[] {
  // An `async` write can be lost if its node dies before replicating it, so such losses are only reported.
  const limit = write === "async" ? undefined : 0;
  return [
    check("acknowledged writes lost", verdict.lost, limit),
    check("values never written", verdict.phantoms, 0),
  ];
}

function deadChecks(rounds: readonly Round[]): Check[] {
  const times = rounds.map((round) => round.deadMs).filter((ms) => ms !== undefined);
  return times.length === 0
    ? []
    : [latencyGoal("dead everywhere after, ms", Math.max(...times), DEAD_MS_MAX)];
}

/** Returns a safety check that `seen` is at most `limit`. Without a limit, it always passes. */
export function check(what: string, seen: number, limit: number | undefined): Check {
  return { what, seen, limit, isKept: limit === undefined || seen <= limit, kind: "safety" };
}

/** Returns a check of how many calls failed or how long something took. */
export function performanceCheck(what: string, seen: number, limit: number | undefined): Check {
  return { ...check(what, seen, limit), kind: "performance" };
}

export function latencyGoal(what: string, seenMs: number, limitMs: number | undefined): Check {
  return { ...performanceCheck(what, seenMs, limitMs), isLatencyGoal: true };
}

/** Returns the failed safety checks followed by the run's example failures; empty if all passed. */
export function safetyViolations({ checks, failures }: ScenarioResult): string[] {
  const failed = checks.filter(({ kind, isKept }) => kind === "safety" && !isKept);
  return failed.length === 0 ? [] : [...failed.map((each) => JSON.stringify(each)), ...failures];
}

function roundLine(scenario: string, number: number, round: Round): string {
  const { node, load, hurtSilenceMs, deadMs } = round;
  const dead = deadMs === undefined ? "" : `, dead everywhere after ${Math.round(deadMs)} ms`;
  return `${scenario}: round ${number}, ${node}: ${load.calls} calls, ${load.failed} failed, longest silence ${Math.round(load.silenceMaxMs)} ms (${Math.round(hurtSilenceMs)} ms before mending)${dead}`;
}
