// The rule of constant work: per call, a busy or degraded cluster sends at most 1.5 times the messages of a
// calm one. The mixes and skews are those of three production caches (Yang, Yue and Rashmi, OSDI 2020).

import { expect, test } from "vitest";
import { loadHashes } from "../../../src/io/hashes.ts";
import { Fleet, type FleetWorkload } from "../callers/fleet.ts";

const hashes = await loadHashes();
const WORK_MAX = 1.5;
/** A contended write that is in flight in a crash may fail (docs/guarantees.md, "Retried writes"). */
const OUTCOME_LOST = "The write may have been applied: the replica that could confirm it is unavailable";

/** `capacity` is about the calls a second that the simulated machine sustains once its code is warm. */
function expectConstantWork({ capacity, ...workload }: FleetWorkload & { capacity: number }) {
  const fleet = new Fleet(workload, { seed: 1, hashes });
  const run = (share: number, seconds: number) => fleet.run({ callsPerSecond: share * capacity, seconds });
  for (const share of [0.02, 0.05]) run(share, 3);
  const calm = run(0.1, 2);
  for (const share of [0.2, 0.4, 0.6]) run(share, 1);

  const busy = run(0.8, 2);
  const overloaded = run(2, 3);
  run(0.3, 2);
  fleet.world.crash("n2");
  const failingOver = run(0.3, 2);
  const degraded = run(0.3, 3);

  for (const [name, { messagesPerCall }] of Object.entries({ busy, overloaded, failingOver, degraded }))
    expect.soft(messagesPerCall / calm.messagesPerCall, name).toBeLessThan(WORK_MAX);
  expect([...calm.errors, ...degraded.errors]).toEqual([]);
  expect([[], [OUTCOME_LOST]]).toContainEqual(failingOver.errors);
  expect(overloaded.succeededPerSecond).toBeGreaterThan(0.8 * capacity);
}

const CONDITIONS = "cost no more at 0.8 and 2 times the capacity, or with a node dead";

test(`sets and deletes of popular keys ${CONDITIONS}`, () => {
  expectConstantWork({ capacity: 20_000, alpha: 1.3, mix: { get: 65, delete: 22, set: 13 } });
});

test(`sets of one very popular key ${CONDITIONS}`, { tags: "soak" }, () => {
  expectConstantWork({ capacity: 18_000, alpha: 1.74, mix: { get: 50, set: 50 } });
});

test(`gets with few sets ${CONDITIONS}`, { tags: "soak" }, () => {
  expectConstantWork({ capacity: 24_000, alpha: 1.23, mix: { get: 87, set: 13 } });
});

// A few writes would time out if a set conflicted on the fast path just then, or if the wait jumped from
// zero, so that a node seemed frozen. Even so, calls are late in about one seed of three.
test("deletes and increments of popular keys succeed when the wait for a core jumps from 6 to 75 ms", () => {
  const fleet = new Fleet({ alpha: 1.3, mix: { get: 65, delete: 22, increment: 13 } }, { seed: 1, hashes });
  fleet.waitForCores(6);
  const errors = [...fleet.run({ callsPerSecond: 1_000, seconds: 8 }).errors];

  for (let shortage = 0; shortage < 6; shortage++) {
    fleet.waitForCores(75);
    errors.push(...fleet.run({ callsPerSecond: 800, seconds: 1.2 }).errors);
    fleet.waitForCores(6);
    errors.push(...fleet.run({ callsPerSecond: 800, seconds: 2.5 }).errors);
  }

  expect(errors).toEqual([]);
});

test("writes of popular keys succeed during a rolling deploy while nodes wait 4 ms for a core", () => {
  const mix = { get: 20, set: 50, delete: 15, increment: 15 };
  const fleet = new Fleet({ alpha: 1.5, mix }, { seed: 1, hashes });
  fleet.waitForCores(4);
  fleet.run({ callsPerSecond: 400, seconds: 3 });

  expect(fleet.deploy(400)).toEqual([]);
});
