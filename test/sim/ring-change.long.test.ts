import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../src/base/hashing/hash.ts";
import { isInRing } from "../../src/core/messages/members.ts";
import type { Effect, Input, Now } from "../../src/core/state-machine.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import type { NodeFactory } from "./world/node-process.ts";
import { createCoreNode } from "./world/subjects.ts";
import { World } from "./world/world.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

/** Returns nodes of which `id` is stuck: it gossips normally, but never copies the data for a ring change. */
function withStuckNode(id: string): { factory: NodeFactory; state: { isStuck: boolean } } {
  const state = { isStuck: true };
  const factory: NodeFactory = (options, ports, now) => {
    const core = createCoreNode(options, ports, now);
    if (options.id !== id) return core;
    const isDropped = (effect: Effect) =>
      state.isStuck && effect.kind === "send" && effect.path === "peer" && effect.message.kind === "pull";
    return {
      get clusterId() {
        return core.clusterId;
      },
      deadline: () => core.deadline(),
      status: (at: Now) => core.status(at),
      step: (input: Input, at: Now) => core.step(input, at).filter((effect) => !isDropped(effect)),
    };
  };
  return { factory, state };
}

function membersSeenBy(world: World, id: string): string[] {
  const members = world.node(id).status?.members ?? [];
  return members.filter(({ ringState }) => isInRing(ringState)).map((member) => member.id);
}

describe("A change of the ring", () => {
  test("goes on without a joiner whose pre-copy gets nowhere, and takes it in when it does", () => {
    const { factory, state } = withStuckNode("n5");
    const node = { membership: { deadGraceMs: 4_000, evictionSpacingMs: 1_000 } };
    const world = new World({ seed: 1, hashes, createNode: factory, node });
    world.bootCluster(4);
    world.startNode("n5");
    world.run(5_000);
    world.crash("n2");

    const isEvicted = () => membersSeenBy(world, "n1").join() === "n1,n3,n4";
    expect(world.runUntil(isEvicted, 30_000)).toBe(false);
    expect(world.runUntil(isEvicted, 90_000)).toBe(true);

    state.isStuck = false;
    world.await("the joiner to be in", () => membersSeenBy(world, "n1").join() === "n1,n3,n4,n5", 120_000);
  });

  test.each([
    ["keeps the other and all slots if that returns soon", 3_000, false],
    ["replaces the other if that stays away", 12_000, true],
  ])("after the return of one of two cut-off members %s", (_name, laterMs, isDiscarded) => {
    const node = { membership: { deadGraceMs: 4_000, evictionSpacingMs: 1_000 } };
    const world = new World({ seed: 1, hashes, node });
    world.bootCluster(5);
    const others = (id: string): string[] => [...world.nodes.keys()].filter((each) => each !== id);
    const heals = new Map(["n4", "n5"].map((id) => [id, world.cut([id], others(id))]));
    world.await("an eviction", () => membersSeenBy(world, "n1").length === 4, 30_000);
    const evicted = membersSeenBy(world, "n1").includes("n4") ? "n5" : "n4";

    heals.get(evicted)!();
    const isBack = (): boolean =>
      world.node("n1").status!.members.some((each) => each.ringState === "joining");
    world.await("its return", isBack, 30_000);
    world.run(laterMs);
    world.healAll();
    world.awaitSettled("all to be back", 60_000);

    expect(world.eventCounts.has("discarding")).toBe(isDiscarded);
  });

  test("is not waited for by a leaving node of two whose peer is dead", () => {
    const world = new World({ seed: 1, hashes, node: { recover: "never" } });
    world.bootCluster(2);
    world.crash("n2");
    world.run(10_000);

    world.node("n1").leave();

    expect(world.runUntil(() => world.node("n1").hasLeft, 60_000)).toBe(false);
    expect(world.runUntil(() => world.node("n1").hasLeft, 70_000)).toBe(true);
  });

  test("still hands over from a leaving node whose peer comes back", () => {
    const world = new World({ seed: 1, hashes, node: { recover: "never" } });
    world.bootCluster(2);
    world.crash("n2");
    world.run(10_000);
    world.node("n1").leave();
    world.run(30_000);

    world.restart("n2");

    world.await("n1 to have left", () => world.node("n1").hasLeft, 30_000);
    world.run(1_000);
    expect(world.running.map(({ id }) => id)).toEqual(["n2"]);
    world.await("n2 to be the cluster", () => membersSeenBy(world, "n2").join() === "n2", 10_000);
  });

  test("evicts a dead member although one that came back empty waits to copy from it", () => {
    const node = { membership: { deadGraceMs: 4_000, evictionSpacingMs: 1_000 } };
    const world = new World({ seed: 1, hashes, node });
    const few: string[] = [];
    world.onEvent = (node, event) => {
      if (event.type === "filledFromFew") few.push(node.id);
    };
    world.bootCluster(5);
    // A newly formed cluster has no data to lose, so no node warns of missing copies.
    expect(few).toEqual([]);
    world.crash("n4");
    world.crash("n5");
    world.run(1_000);

    world.restart("n5");

    world.await("n4 to be gone", () => membersSeenBy(world, "n1").join() === "n1,n2,n3,n5", 30_000);
    world.awaitSettled("every slot to have its copies", 30_000);
    // Some slots have lost two of their copies, and their new replicas must report that.
    expect(few).not.toEqual([]);
  });

  test("takes in fifty nodes that start at once in few batches, none larger than a ring that has its copies", () => {
    const world = new World({ seed: 1, hashes });
    const sizes: number[] = [];
    world.onEvent = (node, event) => {
      if (node.id === "n1" && event.type === "ringChanged") sizes.push(event.members);
    };
    for (let number = 1; number <= 50; number++) world.startNode(`n${number}`);

    // Check only once a second: inspecting fifty nodes costs more than simulating them.
    for (let second = 0; second < 60 && sizes.at(-1) !== 50; second++) world.run(1_000);

    expect(sizes.at(-1)).toBe(50);
    // A ring with fewer members than the replica count admits all waiting nodes at once. A larger ring at
    // most doubles. So the best case is one step, from 1 to 50.
    expect(sizes.length).toBeLessThanOrEqual(8);
    for (let index = 1; index < sizes.length; index++) {
      const before = sizes[index - 1]!;
      if (before >= world.replicas) expect(sizes[index]!).toBeLessThanOrEqual(2 * before);
    }
  });
});
