// A chaos run injects random faults, one at a time, into five real nodes. If possible, each node has its own
// network namespace (namespaces.ts). This process runs two workloads: a steady load, and a "storm" of
// contended calls on a few keys (register-storm.ts).
//
// After each fault, the cluster must recover, all acknowledged writes must be intact, and the storm's history
// must be linearizable. The seed determines the faults, their nodes and their durations, but not the timing
// of the real processes.

import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../src/base/hashing/prng.ts";
import { temporaryFolder } from "../src/benchmarks/leftovers.ts";
import { percentile } from "../src/benchmarks/rebalance/timeline.ts";
import { type CallEnd, LoadGenerator } from "../src/benchmarks/traffic/load-generator.ts";
import { connect } from "../src/index.ts";
import type { LocalCluster } from "../src/local/local-cluster.ts";
import type { NodeHost } from "../src/local/state-directory.ts";
import { type DutyCycle, startDutyCycle } from "./duty-cycle.ts";
import { loadTarget } from "./load-target.ts";
import { type LocalSession, withLocalSession } from "./local-session.ts";
import { HostNetwork, type HostNumber, OBSERVER } from "./namespaces.ts";
import { RegisterStorm } from "./register-storm.ts";

/** The duration, load and faults of a chaos run. */
export interface ChaosOptions {
  /** No new fault is injected after this many minutes. @default 2 */
  readonly minutes?: number;
  /** Injects each kind of fault once, however long that takes, and ignores `minutes`. @default false */
  readonly isOnePass?: boolean;
  /** The seed that determines the sequence of faults. @default 1 */
  readonly seed?: number;
  /** The names of the faults to inject. The default is all faults that this machine supports. */
  readonly only?: readonly string[] | undefined;
  /** Runs the nodes on the loopback interface, even if network namespaces are available. @default false */
  readonly isPlain?: boolean;
  readonly onProgress?: (line: string) => void;
}

/** One injected fault and its measured effects. Times are in milliseconds. */
export interface ChaosRow {
  readonly fault: string;
  /** The numbers of the nodes that the fault was injected into. */
  readonly nodes: readonly number[];
  /** The number of calls made by the steady load, in which each key has a single writer. */
  readonly calls: number;
  readonly failed: number;
  /**
   * The number of calls made by the contended workload (ten callers on six keys). `stormFailed` includes
   * writes with an unknown outcome, which can occur when a write loses a race while a replica is down.
   */
  readonly stormCalls: number;
  readonly stormFailed: number;
  /** Whether this fault is expected to fail calls, for example because some keys lose their quorum. */
  readonly mayFail: boolean;
  /** The number of acknowledged writes that were lost, plus values read that were never written. */
  readonly lost: number;
  /** The number of reads that missed a write which had been acknowledged before they began. */
  readonly staleReads: number;
  /** The numbers of keys whose history is not linearizable, and on which the checker gave up. */
  readonly notLinearizable: number;
  readonly undecided: number;
  /**
   * The largest number of healthy nodes that any node considered dead during the fault; `undefined` if the
   * fault justifies declaring a node dead.
   */
  readonly saidDead: number | undefined;
  readonly silenceMs: number;
  /** The p99 latency of the steady load's calls that were scheduled during the fault. */
  readonly p99Ms: number;
  /** The time from the end of the fault to the last failed or slow call, ignoring time queued in callers. */
  readonly normalMs: number;
  /**
   * The time from the end of the fault until the callers cleared their backlog. Unlike `normalMs`, this times
   * each call from its scheduled start.
   */
  readonly workedOffMs: number;
  /**
   * The time from the end of the fault until every node reported all data fully replicated; `undefined` if
   * that took more than a minute.
   */
  readonly safeMs: number | undefined;
  /** The load generator's own worst scheduling delay. The measured stalls and latencies include it. */
  readonly ownDelayMs: number;
  readonly findings: readonly string[];
}

export interface ChaosResult {
  readonly seed: number;
  /** Why the run used no network namespaces; `undefined` if it used them. */
  readonly obstacle: string | undefined;
  /** The names of the faults that this machine does not support. */
  readonly missing: readonly string[];
  readonly rows: readonly ChaosRow[];
}

const NODES = 5;
const LOAD = { rate: 1_000, keys: 5_000, callers: 20 };
const CALM_MS = 1_500;
const CALL_TIMEOUT_MS = 5_000;
const SAFE_TIMEOUT_MS = 60_000;
/** The largest fraction of the contended workload's calls that may fail during a fault. */
const STORM_FAILED_SHARE_MAX = 0.01;
/** The interval for polling the nodes about which members they consider dead. */
const LOOK_MS = 500;
/** The cluster does not count as recovered while calls take longer than this. */
const LONG_CALL_MS = 100;
const SECRET = "a secret of the chaos run";
/** The only node that runs with a fake wall clock, because libfaketime slows down every clock read. */
const FAKED_NODE = NODES;
const FAKETIME = [
  "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1",
  "/usr/lib/aarch64-linux-gnu/faketime/libfaketimeMT.so.1",
];

interface Tools {
  readonly cluster: LocalCluster;
  readonly network: HostNetwork | undefined;
  /** Sets the offset of the fake wall clock, in seconds; `undefined` if libfaketime is not installed. */
  readonly setClock: ((seconds: number) => void) | undefined;
  /** Stops a repeating fault. The fault's `begin` function sets it. */
  stop?: (() => void) | undefined;
}

interface Kind {
  readonly name: string;
  /** The description of the fault in the result table. */
  readonly title: string;
  readonly needs: "nothing" | "prlimit" | "hosts" | "clock" | "hosts and clock";
  readonly mayFail?: boolean;
  /** The minimum and maximum duration of the fault, in milliseconds. */
  readonly lasts: readonly [number, number];
  /** How many randomly chosen nodes the fault is injected into. */
  readonly nodes: number;
  /** Whether all nodes keep working during this fault, so that none may be declared dead. */
  readonly isHealthy?: boolean;
  begin(tools: Tools, nodes: readonly number[]): Promise<void>;
  end(tools: Tools, nodes: readonly number[]): Promise<void>;
}

const nameOf = (node: number): string => `node-${node}`;
const others = (nodes: readonly number[]): number[] =>
  Array.from({ length: NODES }, (_, index) => index + 1).filter((node) => !nodes.includes(node));

/** Returns a fault that repeatedly pauses and resumes one node, which must not be declared dead. */
function interrupted(name: string, title: string, cycle: DutyCycle): Kind {
  return {
    ...{ name, title },
    needs: "nothing",
    isHealthy: true,
    lasts: [30_000, 30_001],
    nodes: 1,
    begin: async (tools, [node]) => {
      tools.stop = startDutyCycle(tools.cluster, nameOf(node!), cycle);
    },
    end: async ({ stop }) => stop?.(),
  };
}

const KINDS: readonly Kind[] = [
  {
    name: "kill",
    title: "SIGKILL",
    needs: "nothing",
    lasts: [2_000, 4_000],
    nodes: 1,
    begin: ({ cluster }, [node]) => cluster.kill(nameOf(node!)),
    end: async ({ cluster }, [node]) => void (await cluster.restart(nameOf(node!))),
  },
  {
    name: "power-off",
    title: "power off",
    needs: "hosts",
    lasts: [3_000, 5_000],
    nodes: 1,
    begin: async ({ cluster, network }, [node]) => {
      await network!.plug(node!, false);
      await cluster.kill(nameOf(node!));
    },
    end: async ({ cluster, network }, [node]) => {
      await network!.plug(node!, true);
      await cluster.restart(nameOf(node!));
    },
  },
  {
    name: "pause",
    title: "SIGSTOP",
    needs: "nothing",
    lasts: [3_000, 6_000],
    nodes: 1,
    begin: async ({ cluster }, [node]) => cluster.pause(nameOf(node!)),
    end: async ({ cluster }, [node]) => cluster.resume(nameOf(node!)),
  },
  {
    name: "isolate",
    title: "cut off, both ways",
    needs: "hosts",
    lasts: [2_000, 8_000],
    nodes: 1,
    begin: ({ network }, nodes) => network!.cut(nodes, [...others(nodes), OBSERVER], { isOneWay: false }),
    end: ({ network }, nodes) => network!.heal(nodes, [...others(nodes), OBSERVER]),
  },
  {
    name: "mute",
    title: "mute to the other nodes",
    needs: "hosts",
    lasts: [2_000, 6_000],
    nodes: 1,
    begin: ({ network }, nodes) => network!.cut(nodes, others(nodes), { isOneWay: true }),
    end: ({ network }, nodes) => network!.heal(nodes, others(nodes)),
  },
  {
    name: "deaf",
    title: "deaf to the other nodes",
    needs: "hosts",
    lasts: [2_000, 6_000],
    nodes: 1,
    begin: ({ network }, nodes) => network!.cut(others(nodes), nodes, { isOneWay: true }),
    end: ({ network }, nodes) => network!.heal(nodes, others(nodes)),
  },
  {
    name: "split",
    title: "2 | 3, client with the 3",
    needs: "hosts",
    // A key with two of its three replicas beyond the partition has no quorum on the client's side.
    mayFail: true,
    lasts: [3_000, 8_000],
    nodes: 2,
    begin: ({ network }, nodes) => network!.cut(nodes, [...others(nodes), OBSERVER], { isOneWay: false }),
    end: ({ network }, nodes) => network!.heal(nodes, [...others(nodes), OBSERVER]),
  },
  {
    name: "reset",
    title: "links of one node reset",
    needs: "hosts",
    lasts: [1_000, 3_000],
    nodes: 1,
    begin: ({ network }, [node]) => network!.reset(node!),
    end: ({ network }, [node]) => network!.reset(node!),
  },
  {
    name: "slow-link",
    title: "256 kbit/s from one node",
    needs: "hosts",
    lasts: [3_000, 6_000],
    nodes: 1,
    begin: ({ network }, [node]) => network!.limit(node!, 256),
    end: ({ network }, [node]) => network!.limit(node!, undefined),
  },
  {
    name: "large-lost",
    title: "large frames of one node vanish",
    needs: "hosts",
    isHealthy: true,
    lasts: [4_000, 6_000],
    nodes: 1,
    begin: ({ network }, [node]) => network!.narrow(node!, true),
    end: ({ network }, [node]) => network!.narrow(node!, false),
  },
  interrupted("starved", "a quarter of a core for one node", { stopMs: 75, goMs: 25 }),
  interrupted("pauses", "one node is paused for 1 s in every 10", { stopMs: 1_000, goMs: 9_000 }),
  {
    name: "client-resets",
    title: "links of the clients reset each second",
    needs: "hosts",
    isHealthy: true,
    lasts: [10_000, 10_001],
    nodes: 0,
    begin: async (tools) => {
      await tools.network!.resetObserver();
      // Ignore a failed reset: the first one, above, has shown that resets work on this machine.
      const timer = setInterval(() => tools.network!.resetObserver().catch(() => {}), 1_000);
      tools.stop = () => clearInterval(timer);
    },
    end: async ({ stop }) => stop?.(),
  },
  {
    name: "memory",
    title: "no more memory for one node",
    needs: "prlimit",
    lasts: [4_000, 6_000],
    nodes: 1,
    begin: async ({ cluster }, [node]) => limitMemory(processOf(cluster, nameOf(node!)), true),
    end: async ({ cluster }, [node]) => {
      const pid = processOf(cluster, nameOf(node!));
      if (pid === undefined) await cluster.restart(nameOf(node!));
      else limitMemory(pid, false);
    },
  },
  {
    name: "clock-ahead",
    title: "clock an hour ahead",
    needs: "clock",
    lasts: [3_000, 6_000],
    nodes: 0,
    begin: async ({ setClock }) => setClock!(3_600),
    end: async ({ setClock }) => setClock!(0),
  },
  {
    name: "clock-behind",
    title: "clock five minutes behind",
    needs: "clock",
    lasts: [3_000, 6_000],
    nodes: 0,
    begin: async ({ setClock }) => setClock!(-300),
    end: async ({ setClock }) => setClock!(0),
  },
  {
    name: "pause-and-isolate",
    title: "SIGSTOP one, cut off another",
    needs: "hosts",
    mayFail: true,
    lasts: [3_000, 6_000],
    nodes: 2,
    begin: async ({ cluster, network }, [first, second]) => {
      cluster.pause(nameOf(first!));
      await network!.cut([second!], [...others([second!]), OBSERVER], { isOneWay: false });
    },
    end: async ({ cluster, network }, [first, second]) => {
      cluster.resume(nameOf(first!));
      await network!.heal([second!], [...others([second!]), OBSERVER]);
    },
  },
  {
    name: "kill-and-skew",
    title: "SIGKILL one, clock of another ahead",
    needs: "hosts and clock",
    mayFail: true,
    lasts: [3_000, 5_000],
    nodes: 1,
    begin: async ({ cluster, setClock }, [node]) => {
      setClock!(3_600);
      await cluster.kill(nameOf(node!));
    },
    end: async ({ cluster, setClock }, [node]) => {
      setClock!(0);
      await cluster.restart(nameOf(node!));
    },
  },
];

function processOf(cluster: LocalCluster, name: string): number | undefined {
  return cluster.nodes().find((node) => node.name === name)?.pid;
}

/** Sets or lifts a limit that makes the process's new memory allocations fail. It keeps what it has. */
function limitMemory(pid: number | undefined, isLimited: boolean): void {
  if (pid === undefined) return;
  execFileSync("prlimit", ["--pid", `${pid}`, `--as=${isLimited ? "4096" : "unlimited"}:`], {
    stdio: "pipe",
  });
}

/** The names of all kinds of faults. */
export const FAULT_NAMES: readonly string[] = KINDS.map(({ name }) => name);

/** Starts a cluster and injects the faults. Always removes the nodes and their network afterwards. */
export async function runChaos(options: ChaosOptions = {}): Promise<ChaosResult> {
  const { seed = 1, isPlain = false, onProgress = () => {} } = options;
  const obstacle = isPlain ? "plain processes were asked for" : HostNetwork.obstacle();
  using network = obstacle === undefined ? HostNetwork.create(NODES) : undefined;
  using folder = temporaryFolder("ringhold-chaos-");
  if (obstacle !== undefined) onProgress(`no hosts of their own: ${obstacle}`);
  const clock = fakedClock(folder.path);
  const places = placesOf(network, clock?.environment ?? {});
  // A long `--dead-grace` keeps failed nodes in the ring: this run tests failover, not rebalancing.
  const session = {
    places,
    secret: SECRET,
    client: { timeout: CALL_TIMEOUT_MS },
    nodeArguments: ["--dead-grace", "10m"],
    ...(network === undefined ? { basePort: 0, nodes: NODES } : { basePort: 7400 }),
  };
  const usable = KINDS.filter((kind) => canDo(kind, network !== undefined, clock !== undefined));
  const missing = KINDS.filter((kind) => !usable.includes(kind)).map(({ name }) => name);
  const wanted = usable.filter(({ name }) => options.only?.includes(name) ?? true);
  if (wanted.length === 0) return { seed, obstacle, missing, rows: [] };
  const rows = await withLocalSession(session, (parts) =>
    injectFaults(parts, { network, setClock: clock?.set }, wanted, options),
  );
  return { seed, obstacle, missing, rows };
}

async function injectFaults(
  { cluster, cache }: LocalSession,
  parts: Pick<Tools, "network" | "setClock">,
  kinds: readonly Kind[],
  options: ChaosOptions,
): Promise<ChaosRow[]> {
  const { seed = 1, minutes = 2, onProgress = () => {} } = options;
  const prng = new Prng(seed).fork("tour");
  const ends: CallEnd[] = [];
  const load = new LoadGenerator(loadTarget(cache), { ...LOAD, seed, onCall: (end) => ends.push(end) });
  await load.fill();
  const untilMs = performance.now() + minutes * 60_000;
  const rows: ChaosRow[] = [];
  await using strict = await connect(cluster.url(), {
    timeout: CALL_TIMEOUT_MS,
    secret: SECRET,
    read: "quorum",
  });
  let order: Kind[] = [];
  const isOver = () => (options.isOnePass ? rows.length === kinds.length : performance.now() >= untilMs);
  for (let round = 0; !isOver(); round++) {
    if (order.length === 0) order = prng.shuffled(kinds);
    const kind = order.shift()!;
    const nodes = prng
      .shuffled(others(kind.needs.endsWith("clock") ? [FAKED_NODE] : []))
      .slice(0, kind.nodes);
    const [leastMs, mostMs] = kind.lasts;
    const lastsMs = leastMs + prng.below(mostMs - leastMs);
    ends.length = 0;
    const storm = new RegisterStorm(strict, { seed: seed * 10_000 + round });
    rows.push(await oneFault({ cluster, ...parts }, { kind, nodes, lastsMs }, { load, storm, ends }));
    onProgress(`${rows.length}. ${progressLine(rows.at(-1)!)}`);
  }
  return rows;
}

async function oneFault(
  tools: Tools,
  { kind, nodes, lastsMs }: { kind: Kind; nodes: readonly number[]; lastsMs: number },
  { load, storm, ends }: { load: LoadGenerator; storm: RegisterStorm; ends: CallEnd[] },
): Promise<ChaosRow> {
  load.takeResult();
  load.start();
  storm.start();
  await sleep(CALM_MS);
  load.takeLongestStallMs();
  const beginMs = performance.now();
  let endMs = 0;
  let saidDead: number | undefined;
  try {
    await kind.begin(tools, nodes);
    if (kind.isHealthy === true) saidDead = await deadSaidDuring(tools.cluster, lastsMs);
    else await sleep(lastsMs);
  } finally {
    await kind.end(tools, nodes);
    endMs = performance.now();
  }
  const safeMs = await tools.cluster.untilSafe({ timeoutMs: SAFE_TIMEOUT_MS }).then(
    () => performance.now() - endMs,
    () => undefined,
  );
  await sleep(CALM_MS);
  const silenceMs = load.takeLongestStallMs();
  const result = await load.stop();
  const [verdict, history] = [await load.verify(), await storm.stop()];
  const lastMs = (isLong: (end: CallEnd) => boolean) =>
    ends
      .filter((end) => end.outcome === "failed" || isLong(end))
      .reduce((last, end) => Math.max(last, end.dueMs + end.tookMs), endMs);
  return {
    fault: kind.title,
    nodes: kind.needs.endsWith("clock") ? [...nodes, FAKED_NODE] : nodes,
    calls: result.calls,
    failed: result.failed,
    stormCalls: history.calls,
    stormFailed: history.failed + history.unknown,
    mayFail: kind.mayFail ?? false,
    lost: verdict.lost + verdict.phantoms,
    staleReads: result.staleReads,
    notLinearizable: history.violatedKeys.length,
    undecided: history.undecidedKeys.length,
    saidDead,
    silenceMs,
    p99Ms: p99Of(ends.filter(({ dueMs }) => dueMs >= beginMs && dueMs < endMs)),
    normalMs: lastMs(({ tookMs, queuedMs }) => tookMs - queuedMs > LONG_CALL_MS) - endMs,
    workedOffMs: lastMs(({ tookMs }) => tookMs > LONG_CALL_MS) - endMs,
    safeMs,
    ownDelayMs: result.ownDelayMaxMs,
    findings: [
      ...verdict.examples,
      ...result.staleExamples,
      ...history.violatedKeys,
      ...(kind.mayFail ? [] : [...result.failures, ...history.failures]),
    ].slice(0, 5),
  };
}

/** Polls the nodes for `ms`, and returns the most members that any node considered dead at one time. */
async function deadSaidDuring(cluster: LocalCluster, ms: number): Promise<number> {
  const untilMs = performance.now() + ms;
  let most = 0;
  while (performance.now() < untilMs) {
    for (const { members } of (await cluster.statuses()).values())
      most = Math.max(most, members.filter(({ liveness }) => liveness === "dead").length);
    await sleep(Math.max(0, Math.min(LOOK_MS, untilMs - performance.now())));
  }
  return most;
}

function p99Of(ends: readonly CallEnd[]): number {
  const times = ends.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  return percentile(times, 99);
}

/** Whether a fault was safe: no data lost, no stale read, linearizable calls, and full recovery. */
export function isRowSafe({ lost, staleReads, notLinearizable, safeMs }: ChaosRow): boolean {
  return lost === 0 && staleReads === 0 && notLinearizable === 0 && safeMs !== undefined;
}

/**
 * Whether a fault met both the safety guarantees and the availability targets, which a busy machine can miss:
 * no avoidable call failed, at most 1% of contended calls failed, and no healthy node was declared dead.
 */
export function isRowKept(row: ChaosRow): boolean {
  const { failed, mayFail, stormCalls, stormFailed, saidDead = 0 } = row;
  const isServed = mayFail || (failed === 0 && stormFailed <= STORM_FAILED_SHARE_MAX * stormCalls);
  return isRowSafe(row) && isServed && saidDead === 0;
}

function progressLine(row: ChaosRow): string {
  const { fault, nodes, calls, failed, lost, notLinearizable, silenceMs, safeMs, ownDelayMs } = row;
  const normal = `normal after ${Math.round(row.normalMs)} ms (queues worked off after ${Math.round(row.workedOffMs)} ms)`;
  const storm = `${row.stormFailed} of ${row.stormCalls} of the storm`;
  const safe = safeMs === undefined ? "NOT safe after a minute" : `safe after ${Math.round(safeMs)} ms`;
  return `${fault} (${nodes.join(", ")}): ${calls} calls, ${failed} failed, ${storm}, ${lost} lost, ${row.staleReads} stale reads, ${notLinearizable} keys not linearizable, longest silence ${Math.round(silenceMs)} ms, p99 ${Math.round(row.p99Ms)} ms, ${normal}, ${safe}, own delay ${Math.round(ownDelayMs)} ms${row.saidDead === undefined ? "" : `, ${row.saidDead} said dead`}`;
}

function canDo({ needs }: Kind, hasHosts: boolean, hasClock: boolean): boolean {
  if (needs === "prlimit") return spawnSync("prlimit", ["--version"]).status === 0;
  return (!needs.includes("hosts") || hasHosts) && (!needs.includes("clock") || hasClock);
}

/** Returns each node's address and launch settings. Without a `network`, all nodes use loopback. */
function placesOf(network: HostNetwork | undefined, clock: Readonly<Record<string, string>>): NodeHost[] {
  return Array.from({ length: NODES }, (_, index) => {
    const host: HostNumber = index + 1;
    const environment = host === FAKED_NODE ? clock : {};
    if (network === undefined) return { host: "127.0.0.1", environment };
    return { host: network.address(host), launcher: network.launcher(host), environment };
  });
}

/** Sets up a fake wall clock whose offset is read from a file; `undefined` if libfaketime is missing. */
function fakedClock(
  folder: string,
): { readonly environment: Record<string, string>; set(seconds: number): void } | undefined {
  const library = FAKETIME.find((file) => existsSync(file));
  if (library === undefined) return undefined;
  const file = join(folder, "clock");
  const set = (seconds: number) => writeFileSync(file, seconds < 0 ? `${seconds}` : `+${seconds}`);
  set(0);
  const environment = {
    LD_PRELOAD: library,
    FAKETIME_TIMESTAMP_FILE: file,
    FAKETIME_CACHE_DURATION: "1",
    FAKETIME_DONT_FAKE_MONOTONIC: "1",
  };
  return { environment, set };
}
