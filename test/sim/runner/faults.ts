// The fault schedule of a swarm run. It is drawn from the seed before the run begins, so that it can be
// printed and shrunk. Each seed first selects which fault types are enabled and how often they occur, because
// runs with few types reach states that runs with all types never do.
//
// Processes are killed only while all replicas are running and in sync, because the guarantees do not
// cover the loss of W copies at once. An evicted member also counts as a lost copy.

import { isInRing } from "../../../src/core/messages/members.ts";
import type { Sleep } from "../world/clock.ts";
import type { NetworkProfile } from "../world/network.ts";
import type { NodeProcess } from "../world/node-process.ts";
import { prngFor } from "../world/randomness.ts";
import { toleranceOf } from "../world/settings.ts";
import type { World } from "../world/world.ts";

/** One scheduled fault. `pick` and `other`, each from 0 to 1, select its targets when it starts. */
export interface Fault {
  readonly kind: FaultKind;
  readonly atMs: number;
  readonly ms: number;
  readonly pick: number;
  readonly other: number;
  /** The fault's severity, from 0 to 1. Each kind scales it to a probability, a delay or a clock error. */
  readonly strength: number;
}

export const FAULT_KINDS = [
  "crash",
  "powerOff",
  "pause",
  "stall",
  "partition",
  "oneWay",
  "flaky",
  "slow",
  "reset",
  "clock",
  "drift",
  "join",
  "leave",
  "flipFlop",
  "sleep",
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

const SLEEPS: readonly Sleep[] = ["suspended", "paused", "saved"];
/** The longest time until the wall clock of a restored virtual machine is corrected. */
const CLOCK_LATE_MS_MAX = 2_000;

/** Mean pause between two faults of a kind, and how long one lasts at most. */
const TIMING: Record<FaultKind, { readonly everyMs: number; readonly msMax: number }> = {
  crash: { everyMs: 5000, msMax: 6000 },
  powerOff: { everyMs: 7000, msMax: 6000 },
  pause: { everyMs: 5000, msMax: 5000 },
  stall: { everyMs: 1500, msMax: 600 },
  partition: { everyMs: 6000, msMax: 8000 },
  oneWay: { everyMs: 4000, msMax: 5000 },
  flaky: { everyMs: 3000, msMax: 5000 },
  flipFlop: { everyMs: 8000, msMax: 6000 },
  slow: { everyMs: 5000, msMax: 5000 },
  reset: { everyMs: 2000, msMax: 0 },
  clock: { everyMs: 8000, msMax: 8000 },
  drift: { everyMs: 8000, msMax: 8000 },
  join: { everyMs: 9000, msMax: 0 },
  leave: { everyMs: 12_000, msMax: 0 },
  sleep: { everyMs: 6000, msMax: 8000 },
};

/** The faults that can isolate a node for long enough to be evicted, if the grace period is short. */
const CUTS: readonly FaultKind[] = ["partition", "oneWay", "flaky", "flipFlop"];
/** The longest duration of any fault. */
const FAULT_MS_MAX = 8_000;

/** The smallest and largest cluster sizes that random leaves and joins may produce. */
const NODES_MIN = 4;
const NODES_MAX = 8;
/**
 * The largest cluster size when evictions are quick. In a larger cluster two isolated nodes could be evicted
 * together, which loses two copies of a key (membership/member-eviction-guard.ts).
 */
const NODES_MAX_EVICTING = 5;

/** Draws the faults of one run, sorted by time. @param always A kind of fault that is always enabled */
export function drawFaults(seed: number, durationMs: number, always?: FaultKind): Fault[] {
  const chance = prngFor(seed, "faults");
  const faults: Fault[] = [];
  for (const kind of FAULT_KINDS) {
    const own = prngFor(seed, `faults ${kind}`);
    if (!chance.chance(0.4) && kind !== always) continue;
    const { everyMs, msMax } = TIMING[kind];
    const paceMs = everyMs * (0.4 + 1.2 * own.float());
    for (let atMs = own.float() * paceMs; atMs < durationMs; atMs += paceMs * (0.3 + 1.4 * own.float())) {
      // Squaring the random number makes short faults common, while long ones still occur.
      const ms = 20 + msMax * own.float() ** 2;
      faults.push({ kind, atMs, ms, pick: own.float(), other: own.float(), strength: own.float() });
    }
  }
  return faults.sort((a, b) => a.atMs - b.atMs);
}

/** Draws how the network of one run behaves. */
export function drawNetwork(seed: number): Partial<NetworkProfile> {
  const chance = prngFor(seed, "network profile");
  return {
    mode: chance.chance(0.7) ? "stream" : "datagram",
    delayMs: chance.pick([0.2, 0.5, 2, 10])!,
    tailChance: chance.pick([0, 0.01, 0.05])!,
    tailMsMax: chance.pick([20, 200, 1000])!,
    lossChance: chance.pick([0, 0, 0.001, 0.02])!,
    duplicateChance: chance.pick([0, 0.02])!,
  };
}

/** Schedules the faults. Returns a function that cancels those that have not started. */
export function scheduleFaults(world: World, faults: readonly Fault[]): () => void {
  let isOver = false;
  for (const fault of faults) {
    world.queue.after(fault.atMs, () => {
      if (!isOver) apply(world, fault, () => isOver);
    });
  }
  return () => {
    isOver = true;
  };
}

function apply(world: World, fault: Fault, isOver: () => boolean): void {
  const { kind, ms, strength } = fault;
  const running = world.running.filter(({ hasLeft }) => !hasLeft);
  const node = running[Math.floor(fault.pick * running.length)];
  const other = running[Math.floor(fault.other * running.length)];
  if (node === undefined || other === undefined) return;
  if (CUTS.includes(kind) && evictsSoon(world) && !isMemoryComplete(world)) return;
  const later = (work: () => void) => world.queue.after(ms, work);
  switch (kind) {
    case "crash":
    case "powerOff":
      if (!isMemoryComplete(world) || (evictsSoon(world) && !isEverybodyInTouch(world))) return;
      for (const victim of victimsOf(world, node, fault)) {
        world.crash(victim.id, kind === "powerOff");
        later(() => revive(world, victim, strength));
      }
      return;
    case "pause":
    case "stall":
      world.pause(node.id, ms);
      return;
    case "partition":
      later(world.partition(...split(world, fault)));
      return;
    case "oneWay":
      later(world.cut([node.id], [other.id], true));
      return;
    case "flaky":
      later(world.network.lose(node.id, other.id, 0.05 + 0.6 * strength));
      return;
    case "flipFlop":
      flipFlop(world, {
        from: node.id,
        to: other.id,
        untilMs: world.nowMs + ms,
        everyMs: 50 + 950 * strength,
      });
      return;
    case "slow":
      later(world.network.slowDown(node.id, 1 + 100 * strength));
      return;
    case "reset":
      world.trace("world", () => `reset ${node.id}`);
      world.connections.reset(node);
      return;
    case "clock":
      if (hasWrongClock(world)) return;
      later(world.jumpClock(node.id, (strength - 0.5) * 2 * (strength > 0.5 ? 7_200_000 : 4000), ms));
      return;
    case "drift":
      if (hasWrongClock(world)) return;
      node.loop.clock.setDrift((strength - 0.5) * 0.002, world.nowMs);
      later(() => node.loop.clock.correct());
      return;
    case "sleep": {
      if (hasWrongClock(world) || (evictsSoon(world) && !isMemoryComplete(world))) return;
      const sleep = SLEEPS[Math.floor(fault.other * SLEEPS.length)]!;
      later(world.sleep(machineOf(world, fault), sleep, strength * CLOCK_LATE_MS_MAX));
      return;
    }
    case "join":
      if (world.nodes.size < (evictsSoon(world) ? NODES_MAX_EVICTING : NODES_MAX) && !isOver())
        world.startNode(`n${world.nodes.size + 1}`);
      return;
    case "leave":
      if (running.length > NODES_MIN && isMemoryComplete(world)) node.leave();
      return;
  }
}

/**
 * Cuts and restores one direction of a link repeatedly: a hard case for gossip (Suresh et al. 2018, Rapid).
 */
function flipFlop(
  world: World,
  link: { readonly from: string; readonly to: string; readonly untilMs: number; readonly everyMs: number },
): void {
  if (world.nowMs >= link.untilMs) return;
  const heal = world.cut([link.from], [link.to], true);
  world.queue.after(link.everyMs, heal);
  world.queue.after(2 * link.everyMs, () => flipFlop(world, link));
}

/** The node, and in half of the cases as many others as quorum writes survive. None with one replica. */
function victimsOf(world: World, node: NodeProcess, { pick, other }: Fault): NodeProcess[] {
  const others = world.running.filter((each) => each !== node && !each.hasLeft);
  const { lost } = toleranceOf(Math.min(world.replicas, 1 + others.length), "quorum");
  const count = other < 0.5 || evictsSoon(world) ? Math.min(1, lost) : lost;
  return [node, ...prngFor(world.seed, `victims ${pick}`).shuffled(others)].slice(0, count);
}

function revive(world: World, node: NodeProcess, strength: number): void {
  if (!node.isRunning)
    world.restart(node.id, strength < 0.15 ? `${node.id}:${7500 + world.nodes.size}` : undefined);
}

/** Whether every node that has not left is running, is in the ring, and has copied all its slots. */
export function isMemoryComplete(world: World): boolean {
  const ringIds = new Set<string>();
  for (const node of world.nodes.values()) {
    if (node.hasLeft) continue;
    const status = node.status;
    if (status === undefined || !status.isReady || status.slotsWarming > 0) return false;
    const self = status.members.find(({ id }) => id === node.id);
    if (self?.ringState !== "active" || !self.isSettled) return false;
    ringIds.add(status.ringId);
  }
  // A node that has missed a ring change does not know yet which slots it lacks.
  return ringIds.size <= 1;
}

/**
 * Whether an isolated node may be evicted before a network cut ends. An eviction discards the node's data. If
 * another node restarts empty at the same time, a majority of a key's copies can be lost.
 */
function evictsSoon(world: World): boolean {
  return world.running.some(({ options }) => (options?.membership.deadGraceMs ?? 0) <= FAULT_MS_MAX);
}

/** Whether all running nodes are awake, can reach each other, and consider every ring member alive. */
function isEverybodyInTouch(world: World): boolean {
  const { running, network } = world;
  return running.every(
    ({ id, status, loop }) =>
      !loop.clock.isAsleep &&
      running.every((other) => network.isConnected(id, other.id)) &&
      (status?.members ?? []).every(
        ({ liveness, ringState }) => liveness === "alive" || !isInRing(ringState),
      ),
  );
}

function hasWrongClock(world: World): boolean {
  return [...world.nodes.values()].some(({ loop }) => Math.abs(loop.clock.errorMs(world.nowMs)) > 1);
}

/**
 * Picks the processes on one machine: a node and, in half of the cases, possibly another node and clients.
 */
function machineOf(world: World, { pick, other }: Fault): string[] {
  const prng = prngFor(world.seed, `machine ${pick} ${other}`);
  const nodes = prng.shuffled(world.running.map(({ id }) => id as string));
  if (prng.chance(0.5)) return nodes.slice(0, 1);
  return [...nodes.slice(0, 1 + prng.below(2)), ...[...world.clients.keys()].filter(() => prng.chance(0.4))];
}

/** Splits all nodes and clients into two random groups. */
function split(world: World, { pick, other }: Fault): [string[], string[]] {
  const hosts = [...world.running.map(({ id }) => id as string), ...world.clients.keys()];
  const groups: [string[], string[]] = [[], []];
  const prng = prngFor(world.seed, `split ${pick} ${other}`);
  for (const host of hosts) groups[prng.chance(0.4) ? 0 : 1].push(host);
  return groups;
}
