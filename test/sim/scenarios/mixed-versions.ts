// Rolling upgrade and rollback under load, by the procedure of docs/operations.md, "Upgrading".
//
// `mixed-versions` starts on 0.1.0, and so on the write engine without Paxos. It upgrades to the current
// build, in half of the seeds by way of 0.2.0, rolls some nodes back one step, and upgrades them again.
// `recent-versions` does the same from one of the later releases. Checked:
// 1. Throughout: no acknowledged write is lost, registers are linearizable, no write is applied twice, and
//    transactions are strictly serializable.
// 2. While no node runs 0.1.0: conditional writes are atomic, and a lock has one holder.
// 3. A feature fails with ERR_UNSUPPORTED and has no effect until every node supports it, and works from then
//    on. Status and error message name the nodes that lack it.
// 4. In the seeds without faults, no other call fails.
// 5. No node is sent a message kind that its release cannot decode (`releases.ts`).
// 6. The load ran on both write engines, and switched between them at each upgrade from or rollback
//    to 0.1.0.
//
// The protections for a full cache start when all nodes have 0.3.0. Until then a hot key may be evicted
// (`full-load.ts`), a value that anti-entropy discards below a floor counts as evicted (`world.ts`), and a
// value that one replica evicted may stay on the others (`checkers/convergence.ts`).

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { EXACT, LOADS, PURGES, TRANSACTIONS } from "../../../src/core/messages/capabilities.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import { recordKeyOf } from "../../../src/core/replica/write-intents.ts";
import { loadKeys } from "../callers/load.ts";
import { drawsTransfers } from "../callers/transfers.ts";
import { describeRecorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import { drawFaults, drawNetwork, isMemoryComplete, scheduleFaults } from "../runner/faults.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { CHANGERS, drawPlan } from "../runner/swarm-plan.ts";
import type { Operation, Settled, SpecialOperation } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import type { NodeProcess } from "../world/node-process.ts";
import { prngFor } from "../world/randomness.ts";
import {
  RELEASE_0_1,
  RELEASE_0_2,
  RELEASE_0_3,
  RELEASE_0_4,
  RELEASE_0_5,
  RELEASE_0_6,
  type Release,
  supports,
} from "../world/releases.ts";
import type { World } from "../world/world.ts";

/** Faults begin within this time after each stop, and last at most as long: /safez needs a quiet moment. */
const FAULTS_MS = 2_000;
/** More restarts than any run has, so that each gets its own part of one fault schedule. */
const RESTARTS_MAX = 40;
const SETTLE_MS = 90_000;
/** The maximum number of attempts at a feature check, which network faults can make fail. */
const PROBES_MAX = 5;
const PINNED_PREFIX = "pinned";

type Engine = "Paxos" | "no Paxos";

export const mixedVersions: Scenario = {
  name: "mixed-versions",
  title:
    "Nodes are upgraded one by one from 0.1.0, rolled back and upgraded again, under load and faults: no acknowledged write is lost, and features are on exactly while every node has them.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const hasFaults = chance.chance(0.75);
    const previous = chance.pick([RELEASE_0_1, RELEASE_0_2])!;
    const network = hasFaults ? drawNetwork(seed) : {};
    const world = make({
      network: { ...network, lossChance: 0 },
      pins: (key) => key.startsWith(PINNED_PREFIX),
    });
    world.release = RELEASE_0_1;
    world.bootCluster(chance.pick([3, 3, 4])!);
    const engines = watchEngines(world);
    startLoad(world, hasFaults);
    world.network.profile = { ...world.network.profile, ...network };
    const rollout = new Rollout(world, chance, hasFaults);

    rollout.hold();
    if (previous === RELEASE_0_2) {
      rollout.roll(RELEASE_0_2);
      world.startLockers();
      world.startLoaders();
    }
    rollout.roll(undefined);
    rollout.roll(previous, 1 + chance.below(world.running.length));
    rollout.roll(undefined);
    if (previous === RELEASE_0_1) world.startLockers();
    // On full stores these keys must be pinned, or evictions would look like lost updates. Pinning is
    // reliable only after the upgrade.
    if (world.isFull) rollout.startChangers(PINNED_PREFIX);
    world.run(FAULTS_MS);

    finish(world, { isSharedCounterExact: false });
    checkSwitches(engines, previous === RELEASE_0_1 ? 3 : 1);
    if (!hasFaults) checkNoFailure(world);
  },
};

export const recentVersions: Scenario = {
  name: "recent-versions",
  title: "The same from a release between 0.3.0 and 0.6.0, with locks, loads and exact counters throughout.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const previous = [RELEASE_0_3, RELEASE_0_4, RELEASE_0_5, RELEASE_0_6][seed % 4]!;
    const network = drawNetwork(seed);
    const world = make({ network: { ...network, lossChance: 0 } });
    world.release = previous;
    world.bootCluster(chance.pick([3, 3, 4])!);
    startLoad(world, true);
    world.startLockers();
    world.startLoaders();
    world.network.profile = { ...world.network.profile, ...network };
    const rollout = new Rollout(world, chance, true);
    rollout.startChangers("x");

    rollout.roll(undefined);
    rollout.roll(previous, 1 + chance.below(world.running.length));
    rollout.roll(undefined);

    finish(world);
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
  // Accounts must not be evicted, and cannot be pinned during an upgrade.
  if (drawsTransfers(world.seed) && !world.isFull) world.startTransfers();
}

/** The operator: restarts one node at a time on another release, and checks the features after each pass. */
class Rollout {
  readonly #world: World;
  readonly #chance: Prng;
  readonly #faults: ReturnType<typeof drawFaults>;
  readonly #client: ClientProcess;
  /** Callers whose conditional writes must be atomic; they run only while no node runs 0.1.0. */
  #changers: ReturnType<World["startWorkload"]> | undefined;
  #restarts = 0;
  #probes = 0;

  constructor(world: World, chance: Prng, hasFaults: boolean) {
    this.#world = world;
    this.#chance = chance;
    this.#faults = hasFaults ? drawFaults(world.seed, RESTARTS_MAX * FAULTS_MS) : [];
    this.#client = world.startClient("operator");
  }

  /** Moves `count` nodes to the release. Nodes that join meanwhile start on it. */
  roll(release: Release | undefined, count = Number.POSITIVE_INFINITY): void {
    const world = this.#world;
    if (release === RELEASE_0_1) this.#stopChangers();
    for (let done = 0; done < count; done++) {
      this.#awaitSafez();
      const node = this.#chance.pick(members(world).filter((each) => each.release !== release));
      if (node === undefined) break;
      world.release = release;
      this.#restart(node, release);
    }
    this.hold();
  }

  /** Runs the current mix of releases for a while, and checks which features are available. */
  hold(): void {
    const world = this.#world;
    this.#awaitSafez();
    const hasPaxos = lacking(world, EXACT).length === 0;
    if (hasPaxos && !world.isFull && this.#changers === undefined) this.startChangers(`x${this.#restarts}`);
    world.run(1_000);
    world.awaitSettled("the cluster to settle after a pass", SETTLE_MS);
    this.#checkFeatures();
  }

  startChangers(name: string): void {
    const clients = ["c1", "c2"].map((id) => this.#world.clients.get(id)!);
    this.#changers = this.#world.startWorkload({ ...CHANGERS, name }, clients);
  }

  #stopChangers(): void {
    const changers = this.#changers;
    if (changers === undefined) return;
    changers.stop();
    this.#world.await("conditional writes to settle", () => changers.active === 0, SETTLE_MS);
    this.#changers = undefined;
  }

  #restart(node: NodeProcess, release: Release | undefined): void {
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
    node.release = release;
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

  #checkFeatures(): void {
    const world = this.#world;
    for (const node of world.running.filter(({ release }) => release === undefined)) {
      for (const capability of [LOADS, EXACT, TRANSACTIONS, PURGES]) {
        const named = [...(node.status!.lacking?.[capability] ?? [])].sort().join();
        const expected = lacking(world, capability).sort().join();
        if (named === expected) continue;
        const text = `${node.id} says that [${named}] lack "${capability}", expected [${expected}]`;
        throw new Violation("status names the nodes to upgrade", text);
      }
    }
    this.#probe(PURGES, (name) => {
      const key = `${PINNED_PREFIX}-${name}`;
      return { key, operation: { f: "set", key, value: "1", write: "quorum", ttlMs: 0, condition: "none" } };
    });
    this.#probe(TRANSACTIONS, (key) => {
      const items = [{ key, ifVersion: 0, value: "1" }];
      return { key, operation: { f: "commit", key: recordKeyOf(key), isWriting: true, items } };
    });
  }

  /** Makes a call that needs the capability and writes "1" to a new key, and reads that key back. */
  #probe(
    capability: string,
    callFor: (name: string) => { readonly key: string; readonly operation: Operation | SpecialOperation },
  ): void {
    const older = lacking(this.#world, capability);
    let seen = "";
    for (let tries = 0; tries < PROBES_MAX; tries++) {
      const { key, operation } = callFor(`probe${++this.#probes}`);
      const result = this.#call(operation);
      const read = this.#call({ f: "get", key, read: "quorum" });
      seen = `${JSON.stringify(result)}, then read ${JSON.stringify(read)}`;
      if (!read.ok || (!result.ok && result.code !== "ERR_UNSUPPORTED")) continue;
      // A transaction that a slow network aborted reports a conflict.
      if (result.ok && result.outcome === false && older.length === 0 && read.value === undefined) continue;
      const isRefused =
        !result.ok && result.applied === "no" && older.some((id) => result.message.includes(id));
      if (older.length === 0 ? result.ok && read.value === "1" : isRefused && read.value === undefined)
        return;
      break;
    }
    const text = `[${older.join()}] lack "${capability}": ${seen}`;
    throw new Violation("a feature is on exactly while every node has it", text);
  }

  #call(operation: Operation | SpecialOperation): Settled {
    const settled: Settled[] = [];
    this.#client.call(operation, 5_000, (result) => settled.push(result));
    this.#world.await(`a ${operation.f} to settle`, () => settled.length > 0, SETTLE_MS);
    return settled[0]!;
  }
}

/** The nodes that have not left, running or not. */
function members(world: World): NodeProcess[] {
  return [...world.nodes.values()].filter(({ hasLeft }) => !hasLeft);
}

function lacking(world: World, capability: string): string[] {
  return members(world)
    .filter(({ release }) => !supports(release, capability))
    .map(({ id }) => id);
}

/** Returns a list that records which engine replicates the load's increments, without consecutive repeats. */
function watchEngines(world: World): readonly Engine[] {
  const engines: Engine[] = [];
  world.onSent = (message) => {
    const engine = engineOf(message);
    if (engine === undefined) return;
    world.count(`sim: increments replicated, ${engine}`);
    if (engine !== engines.at(-1)) engines.push(engine);
  };
  return engines;
}

function engineOf(message: Message): Engine | undefined {
  if (message.kind !== "decide" && message.kind !== "replicate") return undefined;
  if (!message.entry.key.startsWith("steady-")) return undefined;
  if (message.kind === "decide") return "Paxos";
  return message.purpose === "client" ? "no Paxos" : undefined;
}

function checkSwitches(engines: readonly Engine[], switchesMin: number): void {
  if (engines[0] === "no Paxos" && engines.at(-1) === "Paxos" && engines.length > switchesMin) return;
  const text = `expected ${switchesMin} or more switches, from no Paxos to Paxos; saw [${engines.join(", ")}]`;
  throw new Violation("both write engines ran", text);
}

function checkNoFailure(world: World): void {
  const failed = world.history.operations.find(({ type }) => type !== "ok");
  if (failed !== undefined) throw new Violation("availability", describeRecorded(failed));
}
