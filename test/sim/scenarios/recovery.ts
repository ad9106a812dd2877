// Incidents that the rules of docs/guarantees.md must survive, with default options unless a scenario says
// otherwise. `./incident.ts` has the checks.

import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import type { PlatformOptions } from "../world/platform.ts";
import { prngFor } from "../world/randomness.ts";
import type { WorldOptions } from "../world/world.ts";
import { Incident } from "./incident.ts";

/** A third of the default, because most of a seed would otherwise be spent waiting for an eviction. */
const DEAD_GRACE_MS = 20_000;
const THREE = ["m1", "m2", "m3"];

function incident(
  about: Pick<Scenario, "name" | "title"> & PlatformOptions & { readonly world?: Partial<WorldOptions> },
  play: (incident: Incident) => void,
): Scenario {
  return {
    name: about.name,
    title: about.title,
    run(make, seed) {
      const node = { ...about.world?.node, membership: { deadGraceMs: DEAD_GRACE_MS } };
      const world = make({ isFull: false, hasNearReaders: false, ...about.world, node });
      play(new Incident(world, prngFor(seed, "scenario"), { pauseMs: 200, ...about }));
    },
  };
}

const crowdedMinority = incident(
  {
    name: "crowded-minority",
    title: "Workers start on a machine that is cut off: it grants no lock, and the majority keeps its data.",
    seedMachines: THREE,
  },
  (it) => {
    const { platform, chance } = it;
    platform.startOn(THREE);
    const [alone, healthy] = it.begin();
    const machine = platform.machineOf(alone!);
    const workers = platform.startOn(Array(1 + chance.below(3)).fill(machine));
    platform.partition([alone!, ...workers]);
    it.logOut(healthy!);
    it.pass(40_000);
    it.end({ keepsSessions: true });
  },
);

const zombie = incident(
  {
    name: "zombie",
    title:
      "An instance that was replaced returns after a deploy: it gives way, and costs the cluster nothing.",
  },
  (it) => {
    const { platform, chance, world } = it;
    platform.start(2 + chance.below(2));
    const [lost, healthy] = it.begin();
    const isPaused = chance.chance(0.4);
    platform.disconnect(lost!);
    if (isPaused) world.node(lost!).pause();
    platform.start(1);
    platform.awaitService("the replacement");
    it.logOut(healthy!);
    const old = platform.instances;
    platform.awaitReady(platform.start(1 + chance.below(3)));
    platform.stop(old);
    it.pass(20_000);
    if (isPaused) world.node(lost!).resume();
    platform.reconnect(lost!);
    it.end({ keepsSessions: true });
  },
);

const badDeploy = incident(
  {
    name: "bad-deploy",
    title:
      "New instances and scripts crash again and again beside healthy ones: no call fails, and no key is lost.",
  },
  (it) => {
    const { platform, chance } = it;
    platform.start(1 + chance.below(4));
    const healthy = it.begin();
    const machines = healthy.map((id) => platform.machineOf(id));
    it.withoutFailedCalls(healthy, () => {
      let bad: string[] = [];
      for (let round = 0; round < 3; round++) {
        if (round > 0 && chance.chance(0.5)) platform.restart(bad);
        else bad = chance.chance(0.5) ? platform.startOn(machines) : platform.start(1 + chance.below(4));
        it.pass(chance.pick([300, 4_000, 12_000])!);
        platform.kill(bad, chance.chance(0.5));
        it.pass(3_000);
      }
    });
    // Beside two healthy nodes, a bad one can enter the ring twice. Its second eviction waits ten minutes.
    it.end({ keepsSessions: true, ...(healthy.length === 2 && { withinMs: 700_000 }) });
  },
);

const staleDisk = incident(
  {
    name: "stale-disk",
    title:
      "Users log out while one node is away, and the others then restart from old or empty disks: no session returns.",
    seedMachines: THREE,
    world: { snapshotEveryMs: 600 },
  },
  (it) => {
    const { platform, chance, world } = it;
    platform.startOn(THREE);
    const [away, ...rest] = it.begin();
    const isStopped = chance.chance(0.4);
    const disks = rest.map((id) => (isStopped || chance.chance(0.3) ? [] : world.node(id).backup()));
    if (isStopped) platform.stop([away!]);
    else platform.partition([away!]);
    it.pass(chance.pick([2_000, 12_000, 50_000])!);
    it.logOut(rest[0]!);
    platform.kill(rest, chance.chance(0.5));
    for (const [index, id] of rest.entries()) world.node(id).disk.splice(0, 2, ...disks[index]!);
    world.healAll();
    platform.restart(isStopped ? [away!, ...rest] : rest);
    it.end({ keepsSessions: false });
  },
);

const staleSide = incident(
  {
    name: "stale-side",
    title:
      "Two of five nodes are cut off and replaced, and the others then restart empty: no session returns.",
  },
  (it) => {
    const { platform, world } = it;
    platform.start(5);
    const [one, other, ...rest] = it.begin({ hasLockers: false });
    const replacements = platform.start(2);
    platform.partition([one!, other!]);
    platform.awaitReady(replacements);
    world.run(2 * DEAD_GRACE_MS);
    it.logOut(rest[0]!);
    platform.kill([...rest, ...replacements], true);
    world.healAll();
    platform.restart(rest);
    it.end({ keepsSessions: false });
  },
);

const twoMachines = incident(
  {
    name: "two-machines",
    title:
      "Two machines with two nodes each lose their link, and the one with the logouts reboots: no session returns.",
    seedMachines: ["m1", "m2"],
  },
  (it) => {
    const { platform, world } = it;
    const rebooted = platform.startOn(["m1", "m1"]);
    platform.startOn(["m2", "m2"]);
    it.begin();
    platform.partition(rebooted);
    it.pass(10_000);
    it.logOut(rebooted[0]!);
    platform.kill(rebooted, false);
    world.healAll();
    platform.restart([rebooted[0]!]);
    platform.startOn(["m1"]);
    platform.awaitService("the rebooted machine", 25_000);
    it.end({ keepsSessions: false });
  },
);

const scaledDown = incident(
  {
    name: "scaled-down",
    title:
      "Three instances are scaled to two, and one of those crashes and comes back: the survivor keeps its data.",
  },
  (it) => {
    const { platform, chance } = it;
    platform.start(3);
    const [stopped, crashed, survivor] = it.begin();
    platform.stop([stopped!]);
    it.pass(16_000);
    it.logOut(survivor!);
    platform.kill([crashed!], chance.chance(0.5));
    it.pass(chance.pick([100, 15_000])!);
    if (chance.chance(0.5)) platform.restart([crashed!]);
    else platform.start(1);
    it.end({ keepsSessions: true });
  },
);

const restartedPair = incident(
  {
    name: "restarted-pair",
    title: "One of two instances restarts, and either crashes once it is ready: the survivor keeps the data.",
  },
  (it) => {
    const { platform, chance } = it;
    platform.start(2);
    const [restarted, other] = it.begin();
    platform.stop([restarted!]);
    it.pass(chance.pick([100, 15_000])!);
    platform.restart([restarted!]);
    platform.awaitReady([restarted!]);
    it.logOut(other!);
    const crashed = chance.chance(0.7) ? other! : restarted!;
    platform.kill([crashed], chance.chance(0.5));
    it.pass(chance.pick([100, 15_000])!);
    platform.restart([crashed]);
    it.end({ keepsSessions: true });
  },
);

const outlivedRing = incident(
  {
    name: "outlived-ring",
    title: "The only member crashes while new instances are on probation: a lock still has one holder.",
  },
  (it) => {
    const { platform, chance } = it;
    platform.start(1);
    const member = it.begin();
    platform.awaitReady(platform.start(1 + chance.below(3)));
    it.logOut(member[0]!);
    platform.kill(member, chance.chance(0.5));
    it.pass(chance.pick([100, 4_000, 10_000])!);
    if (chance.chance(0.6)) platform.restart(member);
    platform.awaitService("the new instances");
    it.pass(6_000);
    it.end({ keepsSessions: false });
  },
);

const awaitedRing = incident(
  {
    name: "awaited-ring",
    title: "With `recover: never`, nodes on probation wait for the only member until it or they restart.",
    world: { node: { recover: "never" } },
  },
  (it) => {
    const { platform, chance, world } = it;
    platform.start(1);
    const doesReturn = chance.chance(0.5);
    // No process that knows of the locks survives a restart of the waiting nodes.
    const member = it.begin({ hasLockers: doesReturn });
    const waiting = platform.start(1 + chance.below(3));
    platform.awaitReady(waiting);
    it.logOut(member[0]!);
    platform.kill(member, chance.chance(0.5));
    it.pass(60_000);
    if (world.statuses.some(({ ringId }) => ringId !== ""))
      throw new Violation("no recovery with `recover: never`", world.describe());
    if (!doesReturn) platform.stop(waiting);
    platform.restart(doesReturn ? member : waiting);
    it.end({ keepsSessions: false });
  },
);

const soleSeed = incident(
  {
    name: "sole-seed",
    title: "The only seed restarts, perhaps out of the others' reach: it joins the established cluster.",
    seedMachines: ["m1"],
    isIdle: true,
  },
  (it) => {
    const { platform, chance } = it;
    const seed = platform.startOn(["m1"]);
    platform.startOn(THREE.slice(1, 2 + chance.below(2)));
    const isCutOff = chance.chance(0.6);
    it.begin({ hasLockers: !isCutOff });
    platform.stop(seed);
    it.pass(chance.pick([100, 60_000])!);
    platform.restart(seed);
    if (isCutOff) platform.partition(seed);
    platform.awaitReady(seed);
    it.pass(4_000);
    if (chance.chance(0.5)) it.logOut(seed[0]!);
    it.end({ keepsSessions: true });
  },
);

const seedDown = incident(
  {
    name: "seed-down",
    title: "One of three seeds is cut off at the first start: the other two form the only cluster.",
    seedMachines: THREE,
  },
  (it) => {
    const { platform, chance, world } = it;
    const [late, ...others] = chance.shuffled(THREE);
    const majority = platform.startOn(others);
    platform.partition(platform.startOn([late!, late!, late!]));
    platform.awaitReady(majority);
    it.pass(20_000);
    world.healAll();
    it.begin();
    it.end({ keepsSessions: true });
  },
);

const eagerMinority = incident(
  {
    name: "eager-minority",
    title:
      "With `recover: always` a minority goes on, its clock hours off: the majority wins, and loses only what the minority deleted.",
    isIdle: true,
    world: { node: { recover: "always" } },
  },
  (it) => {
    const { platform, chance, world } = it;
    platform.start(3 + chance.below(3));
    const [alone] = it.begin({ hasLockers: false });
    platform.partition([alone!]);
    world.await("a recovery", () => world.eventCounts.has("majorityRecovered"), 30_000);
    world.jumpClock(alone!, chance.pick([-1, 0, 1])! * 7_200_000, 0);
    it.pass(30_000);
    if (chance.chance(0.7)) it.logOut(alone!);
    it.end({ keepsSessions: true });
  },
);

const sidedName = incident(
  {
    name: "sided-name",
    title:
      "In a partition the seed name lists only each side: a minority waits, even with a node on probation.",
    isNameSided: true,
  },
  (it) => {
    const { platform, chance } = it;
    platform.start(3);
    const [alone] = it.begin();
    const newcomers = platform.start(chance.below(3));
    platform.awaitReady(newcomers);
    it.pass(4_000);
    waitOutPartition(it, [alone!, ...newcomers]);
  },
);

const sampledNames = [1, 3].map((sampleSize) =>
  incident(
    {
      name: `sampled-name-${sampleSize}`,
      title: `The seed name answers with ${sampleSize} of its addresses: a cluster forms, and a minority with new nodes waits.`,
      sampleSize,
    },
    (it) => {
      it.platform.start(sampleSize + 2);
      const [alone] = it.begin();
      waitOutPartition(it, [alone!, ...it.platform.start(2)]);
    },
  ),
);

function waitOutPartition(it: Incident, minority: readonly string[]): void {
  const { platform, world } = it;
  platform.partition(minority);
  world.run(36_000);
  if (world.eventCounts.has("majorityRecovered")) throw new Violation("never two clusters", world.describe());
  if (!world.eventCounts.has("recoveryBlocked"))
    throw new Violation("liveness", "no node logged how to recover");
  it.end({ keepsSessions: true });
}

export const RECOVERY_SCENARIOS: readonly Scenario[] = [
  sidedName,
  ...sampledNames,
  crowdedMinority,
  zombie,
  badDeploy,
  staleDisk,
  staleSide,
  twoMachines,
  scaledDown,
  restartedPair,
  outlivedRing,
  awaitedRing,
  soleSeed,
  seedDown,
  eagerMinority,
];
