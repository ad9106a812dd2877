import { describe, expect, test } from "vitest";
import { RoundRobinScheduler } from "../../../../src/io/flow-control/round-robin-scheduler.ts";

const LARGE = 1024 * 1024;
const turn = () => new Promise(setImmediate);

describe("RoundRobinScheduler", () => {
  test("runs one step with large output per event loop turn, in order of arrival", async () => {
    const turns = new RoundRobinScheduler();
    const order: string[] = [];
    const stepOf = (name: string) => () => {
      order.push(name);
      return LARGE;
    };

    for (const name of ["a", "b", "c"]) turns.next(stepOf(name));
    const seen = [order.length];
    for (let count = 0; count < 3; count++) {
      await turn();
      seen.push(order.length);
    }

    expect(seen).toEqual([0, 1, 2, 3]);
    expect(order).toEqual(["a", "b", "c"]);
  });

  test("runs all steps in one turn when their output is small", async () => {
    const turns = new RoundRobinScheduler();
    let steps = 0;

    for (let index = 0; index < 50; index++)
      turns.next(() => {
        steps++;
        return 100;
      });
    await turn();

    expect(steps).toBe(50);
  });

  test("queues a rescheduled step behind the others", async () => {
    const turns = new RoundRobinScheduler();
    const order: string[] = [];
    const greedy = () => {
      order.push("greedy");
      turns.next(greedy);
      return LARGE;
    };
    const modest = () => order.push("modest");

    turns.next(greedy);
    turns.next(modest);
    for (let count = 0; count < 3; count++) await turn();
    turns.leave(greedy);

    expect(order.slice(0, 3)).toEqual(["greedy", "modest", "greedy"]);
  });

  test("skips a removed step, and runs at most 64 steps without output per turn", async () => {
    const turns = new RoundRobinScheduler();
    let steps = 0;
    const idle = () => {
      steps++;
      turns.next(idle);
      return 0;
    };
    const gone = () => {
      throw new Error("It has left");
    };

    turns.next(gone);
    turns.leave(gone);
    turns.next(idle);
    await turn();
    turns.leave(idle);
    await turn();

    expect(steps).toBe(64);
  });
});
