// The rows of "Failures" in docs/guarantees.md that say that calls continue. Every kind of call is made at
// both ports while the failure begins, while the cluster detects it, and afterwards.

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { loadHashes } from "../../../src/io/hashes.ts";
import { advance, seedRandomness } from "../virtual/runtime.ts";
import { prngFor } from "../world/randomness.ts";
import { WIRE_CODEC } from "../world/subjects.ts";
import { World, type WorldOptions } from "../world/world.ts";
import { postdate } from "./cluster.ts";
import { EveryCall } from "./every-call.ts";

const SEED = Number(process.env.SEED ?? 1);
const ZONES = { n1: "a", n2: "b", n3: "a", n4: "b", n5: "c" };
/** The time between two calls in each round. The failure comes early in the first. */
const SPACINGS_MS = [0.3, 5, 40];

interface Failure {
  readonly options?: Partial<WorldOptions>;
  readonly hasZones?: boolean;
  /** The nodes whose Redis ports are used. @default n1 and n2 */
  readonly ports?: readonly string[];
  /** Before the application connects. */
  setUp?(world: World): void;
  before?(world: World, calls: EveryCall): Promise<void>;
  happen?(world: World): void;
}

function wrongClock(ms: number): Failure {
  return { ports: ["n1", "n5"], happen: (world) => world.node("n5").loop.clock.jump(ms) };
}

const ROWS: Readonly<Record<string, Readonly<Record<string, Failure>>>> = {
  "One node crashes or is paused.": {
    "a node is killed": { happen: (world) => world.crash("n5") },
    "a machine loses power": { happen: (world) => world.crash("n5", true) },
    "a node is paused": { happen: (world) => world.pause("n5", 5_000) },
  },
  "Nodes are deployed, added or removed gracefully.": {
    "a node restarts": {
      happen(world) {
        world.node("n5").shutDown(2_000);
        world.queue.after(3_000, () => world.restart("n5"));
      },
    },
    "a node joins": { happen: (world) => world.startNode("n6") },
    "a node leaves": { happen: (world) => world.node("n5").leave() },
  },
  "New nodes crash during their [probation](#recovery-rules).": {
    "six new nodes crash": {
      async before(world, calls) {
        // A new or empty cluster takes nodes without probation.
        await calls.prepare();
        await advance(world.queue, 60_000);
        for (const number of "123456") world.startNode(`new${number}`, { probationMs: 20_000 });
        await advance(world.queue, 5_000);
      },
      happen(world) {
        for (const number of "123456") world.crash(`new${number}`);
      },
    },
  },
  "A machine is suspended and resumes.": {
    "a machine is suspended": {
      happen: (world) => world.queue.after(5_000, world.sleep(["n5"], "suspended")),
    },
  },
  "One node's clock is wrong.": {
    "a clock is 2 s ahead": wrongClock(2_000),
    "a clock is 2 s behind": wrongClock(-2_000),
    "a clock is ten minutes ahead": wrongClock(600_000),
    "an entry of a clock that was ahead has been cleared": {
      async before(world, calls) {
        await calls.run(() => calls.cache.set("early", 1, { write: "all" }));
        postdate(world, "early");
        await calls.run(() => calls.cache.clear());
      },
    },
  },
  "A zone with under half of the nodes is lost, and `status` said that it may fail.": {
    "a zone is lost": {
      hasZones: true,
      ports: ["n1", "n5"],
      happen(world) {
        for (const id of ["n2", "n4"]) world.crash(id, true);
      },
    },
  },
  "After all nodes have stopped, some restart late or never.": {
    "two nodes miss a restart of all, and one comes late": {
      options: { snapshotEveryMs: 60_000 },
      setUp(world) {
        for (const node of world.running) node.shutDown(5_000);
        world.run(6_000);
        for (const id of ["n1", "n2", "n3"]) world.startNode(id, { isFounder: id === "n1" });
        world.run(10_000);
      },
      happen: (world) => world.restart("n4"),
    },
  },
};

test("The table has every row of the manual in which calls continue", () => {
  const rows = readFileSync("docs/guarantees.md", "utf8").matchAll(/^\| ([^|]+) \| continue/gm);

  expect(Object.keys(ROWS)).toEqual([...rows].map(([, event]) => event));
});

test.each(Object.values(ROWS).flatMap((row) => Object.entries(row)))(
  "Every call succeeds at both ports when %s",
  async (_, { options, hasZones, ports = ["n1", "n2"], setUp, before, happen }) => {
    seedRandomness(prngFor(SEED, "failures"));
    const codec = { ...WIRE_CODEC, dropsFields: true };
    const usual = { seed: SEED, codec, hashes: await loadHashes(), codecEvery: 64 };
    const world = new World({ ...usual, isFull: false, hasDefaultReaders: false, ...options });
    for (const [id, zone] of Object.entries(ZONES)) world.startNode(id, hasZones ? { zone } : {});
    world.awaitSettled("a cluster", 60_000);
    setUp?.(world);
    const calls = new EveryCall(world, ports);
    await advance(world.queue, 2_000);
    await before?.(world, calls);
    const rounds = [];
    for (const spacingMs of SPACINGS_MS) rounds.push({ spacingMs, planned: await calls.prepare() });

    world.queue.after(1 + prngFor(SEED, "moment").below(30), () => happen?.(world));
    for (const { planned, spacingMs } of rounds) await calls.begin(planned, spacingMs);
    await calls.finish();

    expect(calls.faults.join("\n")).toBe("");
  },
);
