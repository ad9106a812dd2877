// Deployment scenarios for an application with embedded nodes: deploys, autoscaling, crashes, cold starts and
// worker reloads. Nodes and calls use the default options.

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeOptions } from "../../src/index.ts";
import { waitFor } from "../../src/local/wait.ts";
import { check, latencyGoal, type ScenarioResult } from "../scenarios.ts";
import { type Instance, PATIENCE_MS } from "./instance.ts";
import type { Platform } from "./platform.ts";
import {
  type Lifecycle,
  type LifecycleOptions,
  type Observed,
  runLifecycle,
  runOnPlatform,
  untilSettled,
} from "./run.ts";

/** How long the simulated container platform takes to notice a crash and schedule a replacement. */
const RESCHEDULE_MS = 5_000;
const VERDICT_MS_MAX = 15_000;
const DEPLOYS = 10;
const WORKERS = 3;

type Run = (options: LifecycleOptions) => Promise<ScenarioResult>;

/** The deployment scenarios, by the name that selects them in `npm run chaos -- --only NAME`. */
export const LIFECYCLES = {
  "one-replaced": underLoad(blueGreen("one instance is replaced", 1)),
  "1-of-2": underLoad(crash({ lost: 1, of: 2 })),
  "2-of-3": underLoad(crash({ lost: 2, of: 3 })),
  "3-of-5": underLoad(crash({ lost: 3, of: 5 })),
  "scale-down": underLoad({
    title: "scaling from 3 to 1",
    mayLose: "nothing",
    setUp: (platform) => startMachines(platform, 3),
    change: (platform, first) => platform.stop(first.slice(1)),
  }),
  autoscaling: underLoad({
    title: "autoscaling 2, 6, 2",
    mayLose: "nothing",
    setUp: (platform) => startMachines(platform, 2),
    change: async (platform) => {
      const added = await startMachines(platform, 4);
      await untilSettled(platform);
      await platform.stop(added);
    },
  }),
  "blue-green": underLoad(blueGreen("blue-green, 3 for 3", 3)),
  machine: underLoad({
    title: "1 of 3 machines with 3 nodes each dies",
    mayLose: "calls",
    setUp: (platform) => platform.start(platform.newMachines(3, { nodesEach: 3 })),
    change: async (platform, first) => {
      await platform.kill(first.slice(0, 3));
      await sleep(RESCHEDULE_MS);
      return startReplacements(platform, platform.newMachines(1, { nodesEach: 3 }));
    },
  }),
  // Every key has a copy in three of the five folders, so any three folders hold all keys.
  "warm-fewer": underLoad(
    warmStart("5 stop with data, 3 start", (_, first) => first.slice(2).map(({ options }) => options)),
  ),
  "warm-renamed": underLoad(warmStart("5 stop with data, 5 start with new names", withFolders)),
  unavailable: underLoad({
    title: "3 of 5 are dead until the verdict shows",
    mayLose: "calls and keys",
    setUp: (platform) => startMachines(platform, 5),
    change: awaitOutageVerdict,
  }),
  deploys: underLoad({
    title: `${DEPLOYS} rolling deploys of 3`,
    mayLose: "nothing",
    setUp: (platform) => startMachines(platform, 3),
    change: deployRepeatedly,
  }),
  "shared-address": shareOneAddress,
  "workers-reload": underLoad({
    title: "workers are reloaded at new ports",
    mayLose: "nothing",
    setUp: startWorkers,
    change: reloadWorkers,
  }),
  "workers-restart": underLoad({
    title: "workers are restarted at their ports",
    mayLose: "nothing",
    setUp: startWorkers,
    change: restartWorkers,
  }),
} as const satisfies Record<string, Run>;

function underLoad(lifecycle: Lifecycle): Run {
  return (options) => runLifecycle(lifecycle, options);
}

function startMachines(platform: Platform, count: number): Promise<Instance[]> {
  return platform.start(platform.newMachines(count));
}

/** A blue-green deploy: all old instances get SIGTERM as soon as the new ones are ready. */
function blueGreen(title: string, count: number): Lifecycle {
  return {
    title,
    mayLose: "nothing",
    setUp: (platform) => startMachines(platform, count),
    change: async (platform, blue) => {
      await startMachines(platform, count);
      await platform.stop(blue);
    },
  };
}

/** A scenario that kills and replaces the oldest instances, including the one that founded the cluster. */
function crash({ lost, of }: { readonly lost: number; readonly of: number }): Lifecycle {
  return {
    title: `${lost} of ${of} crashed and replaced`,
    mayLose: "calls and keys",
    setUp: (platform) => startMachines(platform, of),
    change: async (platform, first) => {
      await platform.kill(first.slice(0, lost));
      await sleep(RESCHEDULE_MS);
      return startReplacements(platform, platform.newMachines(lost));
    },
  };
}

async function startReplacements(platform: Platform, nodes: readonly NodeOptions[]): Promise<Observed> {
  const replacedMs = performance.now();
  await platform.start(nodes);
  return { replacedMs };
}

/** A scenario that stops five instances with data folders at once, and starts the nodes `next` returns. */
function warmStart(
  title: string,
  next: (platform: Platform, first: readonly Instance[]) => NodeOptions[],
): Lifecycle {
  return {
    title,
    mayLose: "nothing",
    setUp: (platform) => platform.start(withFolders(platform)),
    change: async (platform, first) => {
      await platform.stop(first);
      await platform.start(next(platform, first));
    },
  };
}

/** Returns node options for five new machines. Every call assigns the same five data folders. */
function withFolders(platform: Platform): NodeOptions[] {
  return platform.newMachines(5).map((node, index) => ({ ...node, data: join(platform.folder, `${index}`) }));
}

async function awaitOutageVerdict(platform: Platform, first: readonly Instance[]): Promise<Observed> {
  await platform.kill(first.slice(0, 3));
  const killedMs = performance.now();
  await waitFor(
    async () => (await platform.statuses()).every(({ verdict }) => /^UNAVAILABLE/.test(verdict)),
    {
      what: "both survivors to report UNAVAILABLE",
      timeoutMs: PATIENCE_MS,
      intervalMs: 250,
    },
  );
  const checks = [latencyGoal("UNAVAILABLE after, ms", performance.now() - killedMs, VERDICT_MS_MAX)];
  return { checks, ...(await startReplacements(platform, platform.newMachines(3))) };
}

/**
 * Runs rolling deploys like a Kubernetes Deployment. When a new instance is ready, an old one gets SIGTERM,
 * and the next new one starts without waiting for the old one to exit.
 */
async function deployRepeatedly(platform: Platform): Promise<void> {
  for (let deploy = 0; deploy < DEPLOYS; deploy++) {
    const stops: Promise<void>[] = [];
    for (const old of platform.serving()) {
      await startMachines(platform, 1);
      stops.push(platform.stop([old]));
    }
    await Promise.all(stops);
  }
}

function workerAddresses(platform: Platform): string[] {
  return platform.ports.map((port) => `127.0.0.1:${port}`);
}

function startWorkers(platform: Platform): Promise<Instance[]> {
  const join = workerAddresses(platform).slice(0, WORKERS);
  const nodes = join.map((listen) => ({ listen, join }));
  return platform.start(nodes, { isWorker: true });
}

/** Replaces the workers like `pm2 reload`: each is stopped once its replacement is ready. */
async function reloadWorkers(platform: Platform, first: readonly Instance[]): Promise<void> {
  const join = workerAddresses(platform);
  for (const [index, old] of first.entries()) {
    await platform.start([{ listen: join[WORKERS + index], join }], { isWorker: true });
    await platform.stop([old]);
  }
}

/** Restarts the workers one at a time, each on its previous port. */
async function restartWorkers(platform: Platform, first: readonly Instance[]): Promise<void> {
  for (const old of first) {
    await platform.stop([old]);
    await platform.start([old.options], { isWorker: true });
  }
}

/**
 * Checks that only one node starts when several `node:cluster` workers are given the same port. If they
 * shared the port, one address would lead to several separate caches.
 */
function shareOneAddress(options: LifecycleOptions): Promise<ScenarioResult> {
  return runOnPlatform("workers are given one address", options, async (platform) => {
    const nodes = Array.from({ length: WORKERS }, () => ({ listen: workerAddresses(platform)[0] }));
    await platform.tryStart(nodes, { isWorker: true });
    const unclear = platform.faults.filter((line) => !/ERR_INVALID_OPTION.*EADDRINUSE/.test(line));
    return {
      checks: [
        check("nodes more or fewer than one", Math.abs(platform.serving().length - 1), 0),
        check("errors that do not name the cause", unclear.length, 0),
      ],
      failures: unclear,
    };
  });
}
