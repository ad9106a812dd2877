// Ring changes that take steps, with three to five replicas, with and without zones, and with one client of
// the previous release. `checkers/quorums.ts` checks each ring until the first fault.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { PROTOCOL_MIN } from "../../../src/core/messages/protocol.ts";
import { loadKeys, readLoadedKeys } from "../callers/load.ts";
import { drawsTransfers } from "../callers/transfers.ts";
import { describeRecorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario, WorldMaker } from "../runner/run-seed.ts";
import { CHANGERS } from "../runner/swarm-plan.ts";
import type { NodeProcess } from "../world/node-process.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const KEYS = 40;
const TIMEOUT_MS = 1_000;
const STOP_TIMEOUT_MS = 20_000;
const SETTLE_MS = 120_000;

/** A running cluster under load. */
interface Stage {
  readonly world: World;
  readonly chance: Prng;
  /** The ring's members before the change, in random order. */
  readonly members: readonly NodeProcess[];
  /** Starts that many new nodes, dealt to the zones in turn. */
  add(count: number, options?: { probationMs: number }): readonly NodeProcess[];
}

/** Each change returns the nodes that it stops for good. */
const CHANGES = {
  join({ members, chance, add }) {
    add(2 + chance.below(members.length - 1));
    return [];
  },
  leave({ members, world }) {
    const leavers = members.slice(world.replicas);
    for (const node of leavers) node.leave();
    return leavers;
  },
  replaceAll({ members, world, add }) {
    const added = add(members.length, { probationMs: 20_000 });
    world.await("the new nodes to be ready", () => added.every(({ status }) => status?.isReady), SETTLE_MS);
    for (const node of members) node.shutDown(STOP_TIMEOUT_MS);
    return members;
  },
  move({ members, chance }) {
    for (const node of members) node.wish(chance.pick(["a", "b", "c"])!, 1 + chance.below(4));
    return [];
  },
  replaceDead({ members: [dead], world, add }) {
    world.quorums.replaced = dead!.id;
    world.crash(dead!.id);
    add(2);
    return [dead!];
  },
} satisfies Record<string, (stage: Stage) => readonly NodeProcess[]>;

/** Each fault strikes a member of an intermediate ring. */
const FAULTS = {
  restart({ world, chance }, victim) {
    world.crash(victim.id, chance.chance(0.5));
    world.run(chance.pick([0, 300, 5_000])!);
    world.restart(victim.id);
  },
  kill({ world, chance }, victim) {
    world.crash(victim.id, chance.chance(0.5));
  },
  isolate({ world, chance }, victim) {
    const heal = world.partition(
      [victim.id],
      [...world.nodes.keys()].filter((id) => id !== victim.id),
    );
    world.run(chance.pick([500, 5_000, 12_000])!);
    heal();
  },
  rollBack({ world, chance }, victim) {
    world.crash(victim.id);
    world.run(chance.pick([0, 300])!);
    victim.protocol = PROTOCOL_MIN;
    world.restart(victim.id);
    // Sooner than the others would evict it.
    world.await("the old node to get a ring", () => victim.ringId !== "", 6_000);
  },
  oldJoiner({ world, add }) {
    world.protocol = PROTOCOL_MIN;
    add(1);
  },
  stopAll({ world, chance }) {
    const running = chance.shuffled(world.running);
    for (const node of running) node.shutDown(STOP_TIMEOUT_MS);
    world.await("all nodes to exit", () => world.running.length === 0, 2 * STOP_TIMEOUT_MS);
    world.run(1_000);
    const seeds = running.map(({ address }) => address);
    for (const { id } of running) world.startNode(id, { isFounder: false, seeds });
  },
} satisfies Record<string, (stage: Stage, victim: NodeProcess) => void>;

export const ringSteps: Scenario = {
  name: "ring-steps",
  title:
    "Several nodes join, leave or move, or all are replaced: every slot keeps a quorum in sync, and no call fails, also in a client of the previous release.",
  run(make, seed) {
    const stage = setUp(make, seed, { snapshotEveryMs: 0 });
    const { world, chance, add } = stage;
    world.onEvent = checkReadiness();
    const going = Object.values(CHANGES)[seed % 5]!(stage);
    const variant = chance.pick(["none", "joiner", "slow"]);
    if (awaitStep(stage) && variant === "joiner") add(1);
    if (variant === "slow") world.pause(world.running.at(-1)!.id, 1_500);
    awaitEnd(world, going);
    world.drainWorkloads();
    const failed = world.history.operations.find(({ type }) => type !== "ok");
    if (failed !== undefined && variant !== "slow" && world.quorums.replaced === undefined)
      throw new Violation("availability", describeRecorded(failed));
    world.count("sim: steps checked", world.quorums.stepsChecked);
    checkEnd(world);
  },
};

export const faultySteps: Scenario = {
  name: "faulty-steps",
  title:
    "During the steps of a ring change a node is killed, cut off or rolled back, an old one appears, or all stop: the change ends, and no entry is lost or comes back.",
  run(make, seed) {
    const fault = Object.values(FAULTS)[seed % 6]!;
    const stage = setUp(make, seed, { snapshotEveryMs: fault === FAULTS.stopAll ? 5_000 : 0 });
    const { world, chance } = stage;
    world.startWorkload(CHANGERS);
    if (drawsTransfers(seed)) world.startTransfers();
    chance.pick([CHANGES.join, CHANGES.leave, CHANGES.replaceAll, CHANGES.move])!(stage);
    const hasStep = awaitStep(stage);
    world.run(chance.pick([0, 5, 50, 400, 510, 700])!);
    const ring = world.rings.get(world.running[0]!.ringId);
    world.count("sim: faults during steps", Number(hasStep && ring?.ends !== undefined));
    fault(stage, chance.pick(world.running.filter(({ id, hasLeft }) => ring?.has(id) && !hasLeft))!);
    awaitEnd(world, []);
    checkEnd(world);
  },
};

function setUp(make: WorldMaker, seed: number, { snapshotEveryMs }: { snapshotEveryMs: number }): Stage {
  const chance = prngFor(seed, "scenario");
  const replicas = chance.pick([3, 3, 3, 4, 5, 5])!;
  const zones = chance.pick([[""], ["a", "b", "c"], ["a", "b", "c", "d", "e"]])!;
  const world = make({
    node: { replicas, membership: { deadGraceMs: 7_000, evictionSpacingMs: 300 } },
    network: { delayMs: chance.pick([0.3, 3, 10])! },
    snapshotEveryMs,
  });
  const add: Stage["add"] = (count, options) =>
    Array.from({ length: count }, () =>
      world.startNode(`n${world.nodes.size + 1}`, {
        ...options,
        zone: zones[world.nodes.size % zones.length]!,
      }),
    );
  const members = chance.shuffled(add(replicas + 1 + chance.below(3)));
  world.awaitSettled("the cluster to form", SETTLE_MS);
  world.startClient("old").protocol = PROTOCOL_MIN;
  loadKeys(world, world.startClient("c1"), KEYS);
  const weights = { get: 6, set: 4, delete: 1, increment: 2, ownIncrement: 1 };
  world.startWorkload({ keys: 12, pauseMs: 40, read: "one", timeoutMs: TIMEOUT_MS, weights });
  world.run(500);
  return { world, chance, members, add };
}

/** Runs until a node adopts an intermediate ring. Returns false if the change needs none. */
function awaitStep({ world }: Stage): boolean {
  const hasStep = (): boolean =>
    world.running.some(({ ringId }) => world.rings.get(ringId)?.ends !== undefined);
  for (let waitedMs = 0; waitedMs < 15_000 && !hasStep(); waitedMs += 2) world.run(2);
  return hasStep();
}

/**
 * A joiner becomes ready with the last step, unless it has been since its probation, or has missed a member
 * for which the steps wait. It then stays ready.
 */
function checkReadiness(): World["onEvent"] {
  const ready = new Set<NodeProcess>();
  const hasMissedMember = new Set<NodeProcess>();
  return (node, event) => {
    if (event.type === "memberLiveness" && event.liveness !== "alive") hasMissedMember.add(node);
    if (event.type !== "settled" && event.type !== "ringChanged") return;
    const { isReady, members } = node.status!;
    const own = members.find(({ id }) => id === node.id)!;
    if (own.transit?.role !== "entering") return;
    const mayBeReady = node.options!.probationMs > 0 || hasMissedMember.has(node);
    if (isReady ? !mayBeReady : ready.has(node))
      throw new Violation("readiness", `${node.id} is ready: ${isReady}`);
    if (isReady) ready.add(node);
  };
}

function awaitEnd(world: World, going: readonly NodeProcess[]): void {
  world.await(
    "the change to end",
    () => going.every(({ isRunning }) => !isRunning) && world.isSettled,
    SETTLE_MS,
  );
}

function checkEnd(world: World): void {
  finish(world);
  const [missed] = readLoadedKeys(world, world.clients.get("old")!, { count: KEYS, read: "quorum" });
  if (missed !== undefined) throw new Violation("present keys are found", describeRecorded(missed));
}
