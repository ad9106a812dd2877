import { describe, expect, test, vi } from "vitest";
import {
  RoundRobinScheduler,
  type Step,
  TURN_MS,
} from "../../../../src/io/flow-control/round-robin-scheduler.ts";

const turn = () => new Promise(setImmediate);

/** A scheduler whose clock moves only when a step says so. */
function start() {
  let nowMs = 0;
  const turns = new RoundRobinScheduler({ nowMs: () => nowMs });
  const order: string[] = [];
  const stepOf = (name: string, { ms = 0, repeats = false } = {}): Step => ({
    run() {
      order.push(name);
      nowMs += ms;
      if (repeats) turns.next(this);
    },
  });
  return { turns, order, stepOf, pass: (ms: number) => (nowMs += ms) };
}

describe("RoundRobinScheduler", () => {
  test("runs one long step per event loop turn, in order of arrival", async () => {
    const { turns, order, stepOf } = start();

    for (const name of ["a", "b", "c"]) turns.next(stepOf(name, { ms: TURN_MS }));
    const seen = [order.length];
    for (let count = 0; count < 3; count++) {
      await turn();
      seen.push(order.length);
    }

    expect(seen).toEqual([0, 1, 2, 3]);
    expect(order).toEqual(["a", "b", "c"]);
  });

  test.each([
    [20, 200, 20],
    [5_000, 200, 50],
    [20, 1, 1],
  ])(
    "after %i ms of other work and %i light connections, runs steps for %i ms",
    async (otherMs, count, ms) => {
      const { turns, order, stepOf, pass } = start();

      for (let index = 0; index < 100; index++) turns.next(stepOf("long", { ms: 1 }));
      pass(otherMs);
      for (let index = 0; index < count; index++) turns.noteServed();
      await turn();

      expect(order).toHaveLength(ms);
    },
  );

  test("runs all steps in one turn when they are short", async () => {
    const { turns, order, stepOf } = start();

    for (let index = 0; index < 50; index++) turns.next(stepOf("short", { ms: TURN_MS / 100 }));
    await turn();

    expect(order).toHaveLength(50);
  });

  test("queues a rescheduled step behind the others", async () => {
    const { turns, order, stepOf } = start();
    const greedy = stepOf("greedy", { ms: TURN_MS, repeats: true });

    turns.next(greedy);
    turns.next(stepOf("modest"));
    for (let count = 0; count < 3; count++) await turn();
    turns.leave(greedy);

    expect(order.slice(0, 3)).toEqual(["greedy", "modest", "greedy"]);
  });

  test("skips a removed step, and runs at most 64 steps per turn", async () => {
    const { turns, order, stepOf } = start();
    const [gone, idle] = [stepOf("gone"), stepOf("idle", { repeats: true })];

    turns.next(gone);
    turns.leave(gone);
    turns.next(idle);
    await turn();
    turns.leave(idle);
    await turn();

    expect(order).toEqual(Array(64).fill("idle"));
  });

  test("runs other steps while one is blocked, and that one afterwards", async () => {
    const { turns, order, stepOf } = start();
    let isBlocked = true;

    turns.next({ ...stepOf("blocked"), isBlocked: () => isBlocked });
    await turn();
    turns.next(stepOf("free"));
    await turn();
    expect(order).toEqual(["free"]);
    isBlocked = false;

    await vi.waitFor(() => expect(order).toEqual(["free", "blocked"]));
  });
});
