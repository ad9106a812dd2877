// The plan of a swarm run: everything drawn from its seed, as data that can be printed, shrunk and replayed.
// Each concern has its own random generator, so removing a fault, a caller or a node changes nothing else.

import type { MembershipOptions, ReplicationOptions } from "../../../src/core/options.ts";
import { CollectionCallers } from "../callers/collection-callers.ts";
import { drawsLookers } from "../callers/lookers.ts";
import { drawsTransfers } from "../callers/transfers.ts";
import { WORKLOAD, type WorkloadOptions } from "../callers/workload.ts";
import { describeRecorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import { applyWeakModes } from "../checkers/weak-modes.ts";
import type { NetworkProfile } from "../world/network.ts";
import { prngFor } from "../world/randomness.ts";
import { drawSettings, modesOf, type Settings, withSettings } from "../world/settings.ts";
import type { World } from "../world/world.ts";
import { drawFaults, drawNetwork, type Fault, scheduleFaults } from "./faults.ts";
import type { WorldMaker } from "./run-seed.ts";

export interface SwarmPlan {
  readonly nodes: number;
  readonly clients: number;
  readonly network: Partial<NetworkProfile>;
  readonly membership: Partial<MembershipOptions>;
  readonly replication: Partial<ReplicationOptions>;
  readonly workload: WorkloadOptions;
  /** Store budget of each node. Small ones evict all the time. */
  readonly storeBytesMax?: number;
  readonly tombstoneShare?: number;
  /** How long faults go on. */
  readonly durationMs: number;
  readonly faults: readonly Fault[];
  /** Whether some callers scan all keys and change TTLs. */
  readonly hasLookers?: boolean;
  /** Whether some callers apply every kind of write to a few shared keys. */
  readonly hasChangers?: boolean;
  /** Whether some callers use read-through loading. */
  readonly hasLoaders?: boolean;
  /** Whether some callers run multi-key transactions. */
  readonly hasTransfers?: boolean;
  /** Whether callers use locks. */
  readonly hasLockers?: boolean;
  /** Whether some callers edit hashes, sets and sorted sets. */
  readonly hasCollections?: boolean;
  /** Whether every call must succeed. */
  readonly mustServe?: boolean;
  /** @default three replicas, and the workload's modes */
  readonly settings?: Settings;
}

/** Very low limits on hinted handoff, so that the overflow paths run often. */
export const TIGHT: Partial<ReplicationOptions> = {
  hintsPerTargetMax: 3,
  hintsInFlightMax: 2,
};

/** Returns the share of gets that read several keys. It is 0 in half of the runs. */
export function drawBulkReads(seed: number): number {
  return prngFor(seed, "bulk reads").chance(0.5) ? 0.3 : 0;
}

/** Returns the share of operations during which the client crashes. It is 0 in half of the runs. */
export function drawDeaths(seed: number): number {
  return prngFor(seed, "deaths of clients").chance(0.5) ? 0.01 : 0;
}

/**
 * Whether this seed has callers that compete to change the same keys. Half of the seeds do. These callers
 * have their own random generators.
 */
export function drawsChangers(seed: number): boolean {
  return prngFor(seed, "changers").chance(0.5);
}

export const CHANGERS: Partial<WorkloadOptions> = {
  name: "x",
  callers: 4,
  keys: 2,
  pauseMs: 6,
  burst: 12,
  restMs: 1_200,
  timeoutMs: 1_000,
  weights: { change: 1 },
};

/** Draws the plan of one seed: some 60 simulated seconds in all, 50 of them with faults. */
export function drawPlan(seed: number): SwarmPlan {
  const chance = prngFor(seed, "swarm");
  const durationMs = 20_000 + chance.below(50_000);
  const callers = 2 + chance.below(6);
  return {
    nodes: chance.pick([3, 4, 5, 5])!,
    clients: 2,
    network: drawNetwork(seed),
    membership: chance.chance(0.3) ? { deadGraceMs: 4_000, evictionSpacingMs: 1_000 } : {},
    replication: chance.chance(0.3) ? TIGHT : {},
    workload: {
      ...WORKLOAD,
      callers,
      keys: chance.pick([1, 4, 20])!,
      pauseMs: chance.pick([3, 10, 40])!,
      burst: 12,
      restMs: 250 * callers,
      timeoutMs: chance.pick([500, 2000])!,
      weights: { get: 5, set: 4, delete: 1, increment: 1, ownIncrement: 2, ttl: 1, ifAbsent: 1 },
      bulkReads: drawBulkReads(seed),
      deaths: drawDeaths(seed),
    },
    durationMs,
    faults: drawFaults(seed, durationMs),
    hasLookers: drawsLookers(seed),
    hasChangers: drawsChangers(seed),
    hasTransfers: drawsTransfers(seed),
  };
}

/** Draws a short run under heavy load, in which many operations on one key are in flight at once. */
export function drawDensePlan(seed: number): SwarmPlan {
  const chance = prngFor(seed, "scenario");
  const isTight = chance.chance(0.3);
  const nodes = chance.pick([3, 4, 5, 5])!;
  const workload: WorkloadOptions = {
    ...WORKLOAD,
    callers: 2 + chance.below(7),
    keys: chance.pick([1, 4, 20])!,
    pauseMs: chance.pick([5, 20, 80])!,
    timeoutMs: chance.pick([500, 2000])!,
    weights: { get: 5, set: 4, delete: 1, increment: 1, ownIncrement: 2, ttl: 1, ifAbsent: 1 },
    bulkReads: drawBulkReads(seed),
    deaths: drawDeaths(seed),
  };
  const durationMs = 8000 + chance.below(12_000);
  return {
    nodes,
    clients: 2,
    network: drawNetwork(seed),
    membership: {},
    replication: isTight ? TIGHT : {},
    workload,
    durationMs,
    faults: drawFaults(seed, durationMs),
  };
}

/** Draws a run whose stores are far too small for its keys, so each node constantly evicts different ones. */
export function drawPressurePlan(seed: number): SwarmPlan {
  const plan = drawPlan(seed);
  const chance = prngFor(seed, "pressure");
  const keys = chance.pick([20, 60, 200])!;
  const weights = { get: 5, set: 5, delete: 1, ownIncrement: 1, ttl: 1 };
  return {
    ...plan,
    durationMs: plan.durationMs / 2,
    faults: plan.faults.filter(({ atMs }) => atMs < plan.durationMs / 2),
    workload: { ...plan.workload, keys, weights, restMs: 100 * plan.workload.callers },
    // The checkers of these callers cannot tell an evicted key from a lost write.
    hasChangers: false,
    hasTransfers: false,
    // Room for only part of the keys. An entry takes some 100 bytes, an empty store takes ten segments, and
    // each of five nodes holds three keys in five.
    storeBytesMax: 5_000 + Math.round(70 * keys * (0.3 + 0.5 * chance.float())),
  };
}

/**
 * Draws a run under heavy load whose keys share one slot and whose tombstones are dropped at once. Only the
 * slot's floor, the highest version dropped, then records the deletes.
 */
export function drawForgetfulPlan(seed: number): SwarmPlan {
  const plan = drawDensePlan(seed);
  const weights = { get: 5, set: 4, delete: 3 };
  return { ...plan, tombstoneShare: 0, workload: { ...plan.workload, name: "{w}", keys: 6, weights } };
}

/** Draws a run whose keys share one slot, which takes many steps to copy, compare or list. */
export function drawLargeSlotPlan(seed: number): SwarmPlan {
  const chance = prngFor(seed, "large slot");
  const plan = chance.chance(0.3) ? drawForgetfulPlan(seed) : { ...drawDensePlan(seed), hasLookers: true };
  return { ...plan, workload: { ...plan.workload, name: "{w}", keys: chance.pick([20, 50])! } };
}

/** Draws a run under heavy load in which the whole cache is cleared now and then. */
export function drawClearingPlan(seed: number): SwarmPlan {
  const plan = drawDensePlan(seed);
  return { ...plan, workload: { ...plan.workload, weights: { get: 6, set: 5, delete: 1, clear: 0.5 } } };
}

/** Draws a run in which most callers use read-through loading. */
export function drawLoadingPlan(seed: number): SwarmPlan {
  const plan = drawPlan(seed);
  return {
    ...plan,
    workload: { ...plan.workload, callers: 2 },
    hasLookers: false,
    hasTransfers: false,
    hasLoaders: true,
  };
}

/** Draws a run in which most callers use multi-key transactions. */
export function drawTransfersPlan(seed: number): SwarmPlan {
  const plan = drawPlan(seed);
  return { ...plan, workload: { ...plan.workload, callers: 2 }, hasLookers: false, hasTransfers: true };
}

/** Draws a run in which most callers use locks. */
export function drawLocksPlan(seed: number): SwarmPlan {
  const plan = drawPlan(seed);
  const workload = { ...plan.workload, callers: 2 };
  return { ...plan, workload, hasLookers: false, hasChangers: false, hasTransfers: false, hasLockers: true };
}

/** Draws a run in which the machines of nodes and clients are suspended. */
export function drawSleepPlan(seed: number): SwarmPlan {
  const plan = drawPlan(seed);
  const durationMs = plan.durationMs / 2;
  return { ...plan, durationMs, faults: drawFaults(seed, durationMs, "sleep") };
}

/** Draws a run under heavy load in which all callers apply every kind of write to the same few keys. */
export function drawChangesPlan(seed: number): SwarmPlan {
  const plan = drawDensePlan(seed);
  const chance = prngFor(seed, "changes");
  const workload = { ...plan.workload, keys: chance.pick([1, 2, 5])!, weights: { change: 1 }, bulkReads: 0 };
  return { ...plan, workload };
}

/** Draws the cluster's settings, and one of the other plans to run in them for a short time. */
export function drawSettingsPlan(seed: number): SwarmPlan {
  const chance = prngFor(seed, "plan of settings");
  const settings = drawSettings(seed);
  const draw = chance.pick([
    ...[drawPlan, drawDensePlan, drawChangesPlan, drawForgetfulPlan, drawClearingPlan],
    ...[drawLoadingPlan, drawTransfersPlan, drawLocksPlan, drawCollectionsPlan],
  ])!;
  const plan = draw(seed);
  const durationMs = 5_000 + chance.below(7_000);
  // Quick evictions are for rings in which they cannot remove more copies than writes survive.
  const membership = settings.replicas > 1 ? plan.membership : {};
  // A longer outage would let both sides of a partition serve, which `split-brain` tests. Quick evictions
  // shorten the membership lease, and so the wait for a recovery, from 8 s to 3.2 s.
  const outageMsMax = membership.deadGraceMs === undefined ? 7_000 : 2_200;
  const endMs = settings.recover === "always" ? outageMsMax : Number.POSITIVE_INFINITY;
  // The run is short, so its faults come twice as often.
  const faults = drawFaults(seed, 2 * Math.min(durationMs, endMs)).map((fault) => ({
    ...fault,
    atMs: fault.atMs / 2,
  }));
  return {
    ...plan,
    settings,
    // A ring may have fewer nodes than replicas.
    nodes: Math.max(2, settings.replicas + chance.pick([-1, 0, 0, 1, 2])!),
    membership,
    workload: {
      ...plan.workload,
      pauseMs: Math.max(plan.workload.pauseMs, plan.workload.burst > 0 ? 0 : 20),
    },
    durationMs,
    faults: faults.map((fault) => ({ ...fault, ms: Math.min(fault.ms, endMs - fault.atMs) })),
  };
}

function drawCollectionsPlan(seed: number): SwarmPlan {
  const plan = drawDensePlan(seed);
  return { ...plan, workload: { ...plan.workload, callers: 1, pauseMs: 400 }, hasCollections: true };
}

/**
 * Runs a plan: first with its faults, to test safety, and then without, to test that the cluster recovers.
 */
export function runPlan(make: WorldMaker, plan: SwarmPlan): void {
  const { network, membership, replication, durationMs } = plan;
  const { storeBytesMax, tombstoneShare, settings } = plan;
  const world = (settings === undefined ? make : withSettings(make, settings))({
    network: { ...network, lossChance: 0 },
    node: { membership, replication },
    ...(storeBytesMax === undefined ? {} : { storeBytesMax }),
    ...(tombstoneShare === undefined ? {} : { tombstoneShare }),
  });
  world.bootCluster(plan.nodes);
  for (let count = 1; count <= plan.clients; count++) world.startClient(`c${count}`);
  startCallers(world, plan.workload, settings);
  if (plan.workload.weights?.set === undefined && world.hasDefaultReaders)
    world.startWorkload({ name: "plain", callers: 1, weights: { set: 1 } });
  if (plan.hasLookers === true) world.startLookers();
  if (plan.hasChangers === true) world.startWorkload(CHANGERS);
  if (plan.hasLoaders === true) world.startLoaders();
  if (plan.hasTransfers === true) world.startTransfers();
  if (plan.hasLockers === true) world.startLockers();
  const collections =
    plan.hasCollections === true ? new CollectionCallers(world, world.seed % 4 < 2) : undefined;
  world.network.profile = { ...world.network.profile, ...network };
  const end = scheduleFaults(world, plan.faults);
  world.run(durationMs);
  end();
  collections?.stop();
  world.drainWorkloads();
  // Long enough for every active fault to end, and for crashed nodes to restart.
  world.run(9000);
  collections?.check();
  const failed = world.history.operations.find(({ type }) => type !== "ok");
  if (plan.mustServe === true && failed !== undefined)
    throw new Violation("availability", describeRecorded(failed));
  applyWeakModes(world.history);
  finish(world);
}

/** Starts the workload's callers, each in its modes. */
function startCallers(world: World, workload: WorkloadOptions, settings: Settings | undefined): void {
  if (settings === undefined) {
    world.startWorkload(workload);
    return;
  }
  const clients = [...world.clients.values()];
  for (const index of workload.only ?? Array.from({ length: workload.callers }).keys())
    world.startWorkload(
      { ...workload, ...modesOf(settings, world.seed, `caller ${index}`), only: [index] },
      clients,
    );
}
