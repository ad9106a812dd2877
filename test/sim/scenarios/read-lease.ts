// The read lease: default reads are fresh under every fault, and what that costs. Like a Redis client, each
// client here reaches only one node. So every node answers reads and coordinates writes, even if cut off.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { READ_LEASE_MS } from "../../../src/core/shared/failover-timing.ts";
import { Invalidators } from "../callers/invalidators.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario, WorldMaker } from "../runner/run-seed.ts";
import type { Heal } from "../world/network.ts";
import { prngFor } from "../world/randomness.ts";
import type { World, WorldOptions } from "../world/world.ts";

const ROUNDS = 3;
/** So few that no rule is retired. After that, a value whose other copy is out of reach may become a miss. */
const ROWS = 12;
/** A pause or a cut delays a write once, by at most this. */
const DELAY_MS_MAX = 500;

/** Injects a fault and ends it. `ids` are the nodes in random order. */
type Fault = (world: World, ids: readonly [string, string, ...string[]], chance: Prng) => void;

const during = (world: World, heal: Heal, ms: number): void => {
  world.run(ms);
  heal();
};

const cutOff: Fault = (world, [id, ...others], chance) => {
  const heal = world.cut([id], others);
  for (const other of others) writeAll(world, `c-${other}`);
  readAll(world, `c-${id}`);
  during(world, heal, chance.below(1_500));
};
const cutLink: Fault = (world, [id, other], chance) =>
  during(world, world.cut([other], [id], chance.chance(0.3)), 200 + chance.below(1_500));
const slowDown: Fault = (world, [id], chance) =>
  during(world, world.network.slowDown(id, 40 + chance.below(200)), 1_500);
const pause: Fault = (world, [id], chance) => world.pause(id, 100 + chance.below(900));

const crashCoordinator: Fault = (world, [id, other], chance) => {
  const heal = world.cut([other], [id]);
  writeAll(world, `c-${other}`);
  world.run(600 + chance.below(600));
  world.crash(other);
  heal();
  world.run(chance.pick([0, 1_000])!);
  world.restart(other);
};

/** Heartbeats get through, but writes and hints do not. */
const loseWrites: Fault = (world, [id, other]) => {
  world.connections.maybeHold = ({ source, target, messages }) =>
    source === other &&
    target === id &&
    messages.some(({ kind }) => kind === "replicate" || kind === "decide");
  writeAll(world, `c-${other}`);
  world.run(3_000);
  world.connections.maybeHold = undefined;
};

/** Writes reach their quorums, and their client then retries them on another node. */
const retryElsewhere: Fault = (world, [id, other, ...rest]) => {
  world.connections.reset(world.node(id));
  world.run(0.5);
  const heal = world.cut([id], [other, ...rest, "sdk"]);
  writeAll(world, "sdk");
  const healClient = world.cut(["sdk"], [other]);
  readAll(world, `c-${id}`);
  healClient();
  heal();
};

const missClears: Fault = (world, [id, other]) => {
  const heal = world.cut([id], [other]);
  writeAll(world, `c-${id}`);
  world.run(1_000);
  const clears = {
    ...LOAD,
    firstCaller: 10_000 * Math.round(world.nowMs),
    callers: 1,
    pauseMs: 1,
    weights: { clear: 1 },
  };
  const workload = world.startWorkload(clears, [world.clients.get(`c-${other}`)!]);
  during(world, () => workload.stop(), 3);
  during(world, heal, 2_000);
};

/** Reads each key often through the client, for as long as a lease lasts. */
function readAll(world: World, client: string): void {
  const reads = {
    ...LOAD,
    firstCaller: 10_000 * Math.round(world.nowMs) + 100,
    callers: 12,
    pauseMs: 10,
    weights: READS,
  };
  const workload = world.startWorkload(reads, [world.clients.get(client)!]);
  during(world, () => workload.stop(), READ_LEASE_MS);
}

/** Starts about one write of each key through the client. */
function writeAll(world: World, client: string): void {
  const writes = {
    ...LOAD,
    firstCaller: 10_000 * Math.round(world.nowMs),
    callers: LOAD.keys,
    pauseMs: 2,
    weights: { set: 1 },
  };
  const workload = world.startWorkload(writes, [world.clients.get(client)!]);
  during(world, () => workload.stop(), 4);
}

const reject: Fault = (world, [id, other, ...rest], chance) => {
  const others = chance.chance(0.5) ? [other] : [other, ...rest];
  const heals = [world.cut([id], others), ...others.map((each) => world.network.reject(id, each))];
  world.run(3_000);
  for (const heal of heals) heal();
};

const suspend: Fault = (world, [id, ...others], chance) => {
  const heal = world.cut([id], others);
  during(world, world.sleep([id, `c-${id}`], "paused"), 1_500 + chance.below(1_000));
  during(world, heal, 500);
};

/** Starts a node, and returns as soon as one member has adopted the ring with it. */
function awaitJoin(world: World, ids: readonly string[]): void {
  const id = `n${world.nodes.size + 1}`;
  const before = world.node(ids[0]!).ringId;
  world.startNode(id);
  for (const client of world.clients.keys()) if (client.startsWith("c-")) world.cut([client], [id]);
  for (let ms = 0; ms < 10_000 && ids.every((each) => world.node(each).ringId === before); ms += 0.1)
    world.run(0.1);
}

const missRing: Fault = (world, ids) => {
  const before = world.node(ids[0]).ringId;
  awaitJoin(world, ids);
  const id = ids.find((each) => world.node(each).ringId === before) ?? ids[0];
  const heal = world.cut([id], [...world.nodes.keys(), "sdk"]);
  world.run(20);
  for (const other of ids) if (other !== id) writeAll(world, `c-${other}`);
  readAll(world, `c-${id}`);
  during(world, heal, 500);
};

const loseCoordinator: Fault = (world, ids) => {
  const heal = world.cut([ids[0]], [ids[1]]);
  writeAll(world, `c-${ids[1]}`);
  world.run(800);
  awaitJoin(world, ids);
  during(world, heal, 3_000);
};

export const READ_LEASE_SCENARIOS: readonly Scenario[] = [
  fresh("cuts", "Links are cut or slow, and nodes pause", [cutOff, cutLink, slowDown, pause]),
  fresh("firewall", "A firewall refuses a running node's connections", [reject]),
  fresh("sleep", "A machine is paused with its clocks", [suspend]),
  fresh("crashes", "A node crashes with writes that another has missed", [crashCoordinator]),
  fresh("loss", "A link loses writes and hints, but no heartbeats", [loseWrites]),
  fresh("retries", "A client retries writes that wait for a lease", [retryElsewhere]),
  fresh("clears", "The coordinator of a clear cannot reach a first replica", [missClears]),
  fresh("rings", "A member is cut off just before it learns of a new ring", [missRing]),
  fresh("formers", "A join takes slots from a node that owes their first replica writes", [loseCoordinator]),
  {
    name: "lease-survivor",
    title: "Two of three nodes crash with writes that the third has missed: its default reads fail.",
    run(make, seed) {
      const world = start(make, { count: 3, options: { node: { recover: "never" } } });
      const [id, ...others] = prngFor(seed, "scenario").shuffled([...world.nodes.keys()]);
      startWriters(world);
      const heal = world.cut([id!], others);
      world.run(1_000);
      for (const other of others) world.crash(other);
      heal();
      const sinceMs = world.nowMs;
      world.run(6_000);
      if (world.history.operations.some(({ callMs, type }) => callMs > sinceMs && type === "ok"))
        throw new Violation("default reads are current", "the last survivor answered");
    },
  },
  {
    name: "lease-price",
    title:
      "Of 3, 5 or 30 nodes, near or 100 ms apart, one pauses, is cut off, is slow or crashes: no call fails, writes wait once, and calm reads are answered alone.",
    run: checkPrice,
  },
];

/** Even seeds write all the time. Odd ones only in a fault, since later writes would hide a stale value. */
function fresh(name: string, title: string, faults: readonly Fault[]): Scenario {
  return {
    name: `lease-${name}`,
    title: `${title}: no default read is stale.`,
    run(make, seed) {
      const chance = prngFor(seed, "scenario");
      const network = chance.chance(0.3)
        ? ({ mode: "datagram", tailChance: 0.05, tailMsMax: 100 } as const)
        : {};
      const count = 3 + chance.below(3);
      const world = start(make, { count, options: { network } });
      const invalidators = new Invalidators(world);
      if (seed % 2 === 0) startWriters(world);
      // A clear would remove the invalidators' rows.
      if (seed % 4 === 0)
        world.startWorkload({ ...LOAD, firstCaller: 100, pauseMs: 3_000, weights: { clear: 1 } });
      else if (name !== "clears")
        invalidators.readBack(invalidators.fill(ROWS, world.clients.get("sdk"), "quorum"));
      for (let round = 0; round < ROUNDS; round++) {
        world.run(1_000 + chance.below(500));
        const ids = chance.shuffled([...world.nodes.keys()].slice(0, count));
        chance.pick(faults)!(world, ids as [string, string], chance);
        world.run(1_000);
        world.awaitSettled("the cluster to recover", 60_000);
      }
      invalidators.stop();
      finish(world);
    },
  };
}

function startWriters(world: World): void {
  world.startWorkload({
    ...LOAD,
    callers: 2 * world.clients.size,
    pauseMs: 80,
    weights: { set: 4, delete: 1 },
  });
}

/** A workload reads only the kinds of keys that it may write. */
const READS = { get: 1, set: 1e-9 } as const;
const LOAD = { keys: 24, pauseMs: 20, timeoutMs: 1_000, read: "one" } as const;

/** Starts a cluster with one client for each node, an ordinary one, and their readers. */
function start(
  make: WorldMaker,
  { count, options }: { count: number; options: Partial<WorldOptions> },
): World {
  const world = make({ isFull: false, hasNearReaders: false, ...options });
  world.bootCluster(count);
  const ids = [...world.nodes.keys()];
  for (const id of ids) {
    world.cut(
      [`c-${id}`],
      ids.filter((each) => each !== id),
    );
    world.startClient(`c-${id}`);
  }
  world.startClient("sdk");
  world.run(1_000);
  world.startWorkload({
    ...LOAD,
    firstCaller: 20,
    callers: 2 * (count + 1),
    pauseMs: 40,
    weights: READS,
  });
  return world;
}

function checkPrice(make: WorldMaker, seed: number): void {
  const count = [3, 5, 30][seed % 3]!;
  const tripMs = seed % 2 === 0 ? 100 : 0;
  const world = make({ isFull: false, hasNearReaders: false, hasDefaultReaders: false });
  world.bootCluster(count);
  const [id, ...others] = [...world.nodes.keys()] as [string, ...string[]];
  // The delay is added at both ends of each way between nodes.
  for (const each of world.nodes.keys()) world.network.slowDown(each, tripMs / 4);
  // The writer cannot reach the node, so other replicas coordinate its keys.
  world.cut(["writer"], [id]);
  const [writer, sdk] = [world.startClient("writer"), world.startClient("sdk")];
  world.run(2_000);
  const load = {
    ...LOAD,
    callers: 5 + count,
    keys: 20 * count,
    pauseMs: 100,
    timeoutMs: 1_000 + 10 * tripMs,
  };
  world.startWorkload({ ...load, weights: { set: 1 } }, [writer]);
  world.startWorkload({ ...load, name: "sdk", weights: { get: 3, ownIncrement: 1, set: 1 } }, [sdk]);
  world.run(1_500);
  const calm = measure(world, 2_000);
  const check = (holds: boolean, name: string, figures: Figures): void => {
    const text = `${count} nodes, ${tripMs} ms apart, ${name}: ${JSON.stringify(figures)}`;
    world.trace("scenario", () => text);
    if (!holds || figures.failed > 0) throw new Violation("availability", text);
  };
  check(calm.aloneShare >= 0.99, "calm", calm);

  const faults: Readonly<Record<string, () => Heal>> = {
    pause: () => world.sleep([id], "suspended"),
    cut: () => world.cut([id], others),
    slow: () => world.network.slowDown(id, 150),
    crash: () => {
      world.crash(id);
      return () => world.restart(id);
    },
  };
  // A write that waits for no lease may still wait briefly for the node, and need a prepare phase.
  const unleasedMs = calm.writeMs + 100 + 2 * tripMs;
  for (const [name, inject] of Object.entries(faults)) {
    const heal = inject();
    const first = measure(world, 1_000);
    if (name === "crash") check(first.writeMs <= unleasedMs && first.aloneShare >= 0.7, name, first);
    else check(first.writeMs <= calm.writeMs + DELAY_MS_MAX, name, first);
    const later = measure(world, 1_000);
    check(later.writeMs <= unleasedMs, `after the ${name}`, later);
    heal();
    world.run(2_000);
    world.awaitSettled("the cluster to recover", 60_000);
  }
  finish(world);
}

interface Figures {
  readonly failed: number;
  /** The writer's slowest call. */
  readonly writeMs: number;
  /** Of the reads that need only a lease to be answered alone, the share that found one. */
  readonly aloneShare: number;
}

/** Runs for `ms`, and then until the calls of that time have ended. */
function measure(world: World, ms: number): Figures {
  const reads = (): readonly [local: number, unleased: number] =>
    world.statuses.reduce<[number, number]>(
      ([local, unleased], { paths }) => [
        local + paths!.reads.local,
        unleased + paths!.readObstacles.peerUnreachable,
      ],
      [0, 0],
    );
  const [before, first] = [reads(), world.history.operations.length];
  world.run(ms);
  const [local = 0, unleased = 0] = reads().map((count, index) => count - before[index]!);
  const calls = world.history.operations.slice(first);
  world.await("the calls to end", () => calls.every(({ type }) => type !== "open"), 5_000);
  const writes = calls.filter(({ host }) => host === "writer");
  return {
    failed: calls.filter(({ type }) => type !== "ok").length,
    writeMs: Math.round(Math.max(...writes.map(({ callMs, returnMs }) => returnMs - callMs))),
    aloneShare: Math.round((100 * local) / (local + unleased)) / 100,
  };
}
