// Rolling upgrade and rollback under load, by the procedure of docs/operations.md, "Upgrading".
//
// A node of the previous release is imitated by the current core, on links of that release's protocol. This
// tests what the current code does without its newer messages. `npm run test:upgrade` runs the released code.
// Besides the checks of every run:
// 1. No link carries a message of a later protocol (`world/connections.ts`).
// 2. In the seeds without faults, no call fails.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { PROTOCOL_MAX, PROTOCOL_MIN } from "../../../src/core/messages/protocol.ts";
import { loadKeys } from "../callers/load.ts";
import { drawsTransfers } from "../callers/transfers.ts";
import { describeRecorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import { drawFaults, drawNetwork, isMemoryComplete, scheduleFaults } from "../runner/faults.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { CHANGERS, drawPlan } from "../runner/swarm-plan.ts";
import type { NodeProcess } from "../world/node-process.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

/** Faults begin within this time after each stop, and last at most as long: /safez needs a quiet moment. */
const FAULTS_MS = 2_000;
/** More restarts than any run has, so that each gets its own part of one fault schedule. */
const RESTARTS_MAX = 40;
const SETTLE_MS = 90_000;

export const rollingUpgrade: Scenario = {
  name: "rolling-upgrade",
  title:
    "Nodes are upgraded one by one from the previous protocol, rolled back and upgraded again, under load and faults: every guarantee holds throughout.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const hasFaults = seed % 4 !== 1;
    const network = hasFaults ? drawNetwork(seed) : {};
    const world = make({ network: { ...network, lossChance: 0 } });
    world.protocol = PROTOCOL_MIN;
    world.bootCluster(chance.pick([3, 3, 4])!);
    startLoad(world, hasFaults);
    world.network.profile = { ...world.network.profile, ...network };
    const rollout = new Rollout(world, chance, hasFaults);

    rollout.roll(PROTOCOL_MAX);
    rollout.roll(PROTOCOL_MIN, 1 + chance.below(world.running.length));
    rollout.roll(PROTOCOL_MAX);

    finish(world);
    if (!hasFaults) checkNoFailure(world);
  },
};

function startLoad(world: World, hasFaults: boolean): void {
  const { workload } = drawPlan(world.seed);
  const clients = [world.startClient("c1"), world.startClient("c2")];
  loadKeys(world, clients[0]!, 30);
  world.startWorkload(hasFaults ? workload : { ...workload, deaths: 0, timeoutMs: 1_000 }, clients);
  // The other callers rest between bursts; these keep conditional writes in flight during every switch.
  const weights = { get: 1, increment: 2, ownIncrement: 2 };
  world.startWorkload({ name: "steady", callers: 2, keys: 1, pauseMs: 60, weights }, clients);
  if (drawsTransfers(world.seed) && !world.isFull) world.startTransfers();
  world.startWorkload({ ...CHANGERS, name: "x" }, clients);
  world.startLockers();
  world.startLoaders();
}

/** The operator: restarts one node at a time with another protocol. */
class Rollout {
  readonly #world: World;
  readonly #chance: Prng;
  readonly #faults: ReturnType<typeof drawFaults>;
  #restarts = 0;

  constructor(world: World, chance: Prng, hasFaults: boolean) {
    this.#world = world;
    this.#chance = chance;
    this.#faults = hasFaults ? drawFaults(world.seed, RESTARTS_MAX * FAULTS_MS) : [];
  }

  /** Moves `count` nodes to the protocol. Nodes that join meanwhile start with it. */
  roll(protocol: number, count = Number.POSITIVE_INFINITY): void {
    const world = this.#world;
    for (let done = 0; done < count; done++) {
      this.#awaitSafez();
      const node = this.#chance.pick(members(world).filter((each) => each.protocol !== protocol));
      if (node === undefined) break;
      world.protocol = protocol;
      this.#restart(node, protocol);
    }
    this.#awaitSafez();
    world.run(1_000);
    world.awaitSettled("the cluster to settle after a pass", SETTLE_MS);
  }

  #restart(node: NodeProcess, protocol: number): void {
    const world = this.#world;
    const fromMs = this.#restarts++ * FAULTS_MS;
    const faults = this.#faults
      .filter(({ atMs }) => atMs >= fromMs && atMs < fromMs + FAULTS_MS)
      .map((fault) => ({ ...fault, atMs: fault.atMs - fromMs, ms: Math.min(fault.ms, FAULTS_MS) }));
    const downMs = this.#chance.pick([20, 200, 1_000])!;
    world.stop(node.id);
    scheduleFaults(world, faults);
    world.run(downMs);
    world.await(`${node.id} to stop`, () => !node.isRunning, SETTLE_MS);
    node.protocol = protocol;
    world.restart(node.id);
    if (faults.length > 0) world.run(FAULTS_MS - downMs);
  }

  /** Waits until /safez returns 200 on every node, and no fault has taken a copy away since. */
  #awaitSafez(): void {
    const world = this.#world;
    const ask = () => members(world).map((node) => node.askSafety());
    let answers = ask();
    let askedMs = world.nowMs;
    const isSafe = () => {
      const said = answers.map((answer) => answer());
      const isIntact = isMemoryComplete(world) && members(world).every((node) => node.isResponsive);
      if (isIntact && said.every((each) => each === true)) return true;
      if (said.includes(false) || world.nowMs - askedMs > 1_000) [answers, askedMs] = [ask(), world.nowMs];
      return false;
    };
    world.await("/safez on every node", isSafe, SETTLE_MS);
  }
}

/** The nodes that have not left, running or not. */
function members(world: World): NodeProcess[] {
  return [...world.nodes.values()].filter(({ hasLeft }) => !hasLeft);
}

function checkNoFailure(world: World): void {
  const failed = world.history.operations.find(({ type }) => type !== "ok");
  if (failed !== undefined) throw new Violation("availability", describeRecorded(failed));
}
