// Nodes join and leave under load: keys move, and callers must not notice.

import { loadKeys, readLoadedKeys } from "../callers/load.ts";
import { describeRecorded } from "../checkers/history.ts";
import { finish } from "../checkers/judge.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import type { NodeProcess } from "../world/node-process.ts";
import { prngFor } from "../world/randomness.ts";

const KEYS = 300;

export const joinAndLeave: Scenario = {
  name: "join-leave",
  title:
    "Nodes join and leave under load: a key that was there is never reported missing, no acknowledged write is lost.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make();
    world.bootCluster(4);
    world.startClient("c1");
    const reader = world.startClient("c2");
    loadKeys(world, reader, KEYS);
    world.startWorkload({ name: "w", weights: { get: 5, set: 4, delete: 1, ownIncrement: 2 } });
    world.startWorkload({ name: "v", read: "one", callers: 4 });
    const check = () => {
      const missing = readLoadedKeys(world, reader, { count: KEYS, read: "one" });
      if (missing[0] !== undefined) {
        throw new Violation(
          "present keys are found",
          `${missing.length} of ${KEYS} keys: ${describeRecorded(missing[0])}`,
          world.queue.count,
        );
      }
    };
    let nextId = 5;
    for (let round = 0; round < 4; round++) {
      const members = world.running.map(({ id }) => id);
      const isJoin = members.length < 4 || (members.length < 6 && chance.chance(0.6));
      if (isJoin) world.startNode(`n${nextId++}`);
      else world.node(chance.pick(members)!).leave();
      for (let step = 0; step < 5; step++) {
        world.run(chance.below(200));
        check();
      }
      const expected = members.length + (isJoin ? 1 : -1);
      world.await(
        "the change to be over",
        () => world.running.length === expected && world.isSettled,
        60_000,
      );
      check();
    }
    finish(world, { isReadOneCurrent: true });
    check();
  },
};

export const evictedWhileCopying: Scenario = {
  name: "evicted-while-copying",
  title:
    "A restarted node is cut off while it copies its slots, and returns after its eviction: no key is lost.",
  run(make) {
    const world = make({ node: { membership: { deadGraceMs: 4_000 } } });
    world.bootCluster(4);
    const reader = world.startClient("c1");
    loadKeys(world, reader, KEYS);
    world.startWorkload({ callers: 2 });
    world.crash("n4");
    world.restart("n4");
    world.onEvent = ({ id }, { type }) => {
      if (id !== "n4" || type !== "fillStarted") return;
      world.onEvent = () => {};
      world.cut(["n4"], ["n1", "n2", "n3", "c1"]);
    };

    world.await("n4 to be evicted", () => world.node("n1").view?.ring?.members.length === 3, 60_000);
    world.run(2_000);
    finish(world);

    const [missing] = readLoadedKeys(world, reader, { count: KEYS, read: "one" });
    if (missing !== undefined) throw new Violation("present keys are found", describeRecorded(missing));
  },
};

export const cutOffWhileJoining: Scenario = {
  name: "cut-off-while-joining",
  title:
    "A new node is cut off just as it is added, and takes the cluster for dead: no key is lost, even with one replica.",
  run(make, seed) {
    const world = make({ node: { replicas: 1 + ((seed - 1) % 3) } });
    world.bootCluster(3);
    const reader = world.startClient("c1");
    loadKeys(world, reader, KEYS);
    world.startWorkload({ callers: 2 });
    world.onEvent = (_, event) => {
      if (event.type !== "memberRingState" || event.ringState !== "warming") return;
      world.onEvent = () => {};
      world.cut(["n4"], ["n1", "n2", "n3", "c1"]);
    };
    const joining = world.startNode("n4");

    world.await("n4 to be added", () => world.node("n1").view?.ring?.members.length === 4, 60_000);
    world.await("n4 to look for a cluster", () => joining.view?.ring === undefined, 60_000);
    finish(world);

    const [missing] = readLoadedKeys(world, reader, { count: KEYS, read: "one" });
    if (missing !== undefined) throw new Violation("present keys are found", describeRecorded(missing));
  },
};

export const twin: Scenario = {
  name: "twin",
  title:
    "A second process is started under a node's id while the first still runs, and the first is killed later: they never speak as one, no acknowledged write is lost.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make();
    world.bootCluster(chance.pick([3, 4, 5])!);
    world.startClient("c1");
    const reader = world.startClient("c2");
    loadKeys(world, reader, KEYS);
    world.startWorkload({ name: "w", weights: { get: 5, set: 4, delete: 1, ownIncrement: 2 } });
    for (let round = 0; round < 2; round++) {
      world.run(500 + chance.below(1500));
      const id = chance.pick(world.running.map((node) => node.id as string))!;
      const old = world.node(id);
      // In half of the cases, pause the old process, as if it had been replaced for being unresponsive.
      if (chance.chance(0.5)) world.pause(id, chance.below(3000));
      world.startTwin(id, { takesAddress: seed % 3 === 0 });
      world.run(chance.pick([10, 200, 2000, 6000])!);
      old.crash(chance.chance(0.3));
      world.nodes.delete(`${id}-old`);
      world.awaitSettled(`the twin of ${id} to be ${id}`, 60_000);
    }
    finish(world);
    const missing = readLoadedKeys(world, world.startClient("last"), { count: KEYS, read: "quorum" });
    if (missing[0] !== undefined) {
      throw new Violation(
        "no acknowledged write lost",
        `${missing.length} of ${KEYS} keys: ${describeRecorded(missing[0])}`,
      );
    }
  },
};

export const stoppedTwin: Scenario = {
  name: "stopped-twin",
  title:
    "A second process is started under a node's id, and then stops, leaves, crashes or stalls: the first is not ready meanwhile and rejoins by itself, no acknowledged write is lost.",
  run(make, seed) {
    const chance = prngFor(seed, "scenario");
    const world = make();
    world.bootCluster(chance.pick([3, 4, 5])!);
    loadKeys(world, world.startClient("c1"), KEYS);
    world.startWorkload({ name: "w", pauseMs: 60, weights: { get: 5, set: 4, delete: 1, ownIncrement: 2 } });
    world.run(500 + chance.below(500));
    const original = chance.pick(world.running)!;
    const { id } = original;
    if (chance.chance(0.3)) world.pause(id, chance.below(3000));
    const end = chance.pick(["stop", "leave", "crash", "stall"]);
    const second = world.startTwin(id, { takesAddress: seed % 3 === 0 && end !== "stall" });
    const awaitSwap = (from: NodeProcess, to: NodeProcess) =>
      world.await(`only ${to.host} to be ready`, () => !from.status!.isReady && to.status!.isReady, 30_000);
    if (end === "stall" || chance.chance(0.5)) awaitSwap(original, second);
    world.run(chance.pick([10, 200, 2000])!);
    if (end === "stall") {
      second.pause();
      world.await("the first process to take over", () => original.status!.isReady, 40_000);
      second.resume();
      awaitSwap(second, original);
    }
    if (end === "leave") second.leave();
    else if (end === "stop") second.stop();
    else second.crash(chance.chance(0.5));
    world.await("the second process to end", () => !second.isRunning, 60_000);
    world.nodes.delete(`${id}-old`);
    world.nodes.set(id, original);
    world.connections.listen(original.address, original);
    world.awaitSettled(`${id} to be back`, 30_000);
    finish(world);
  },
};
