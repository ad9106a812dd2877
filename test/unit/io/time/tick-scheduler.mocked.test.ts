import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { TickScheduler } from "../../../../src/io/time/tick-scheduler.ts";

vi.mock("../../../../src/io/time/real-timers.ts", () => import("../../../support/global-timers.ts"));

/** The callbacks that are scheduled for the end of the event loop turn. */
const immediates: (() => void)[] = [];

function endTurn(): void {
  for (const immediate of immediates.splice(0)) immediate();
}

function setUp() {
  const machine = { deadlineMs: performance.now() + 100 };
  const ticks: number[] = [];
  const scheduler = new TickScheduler({
    nowMs: () => performance.now(),
    deadline: () => machine.deadlineMs,
    tick: (lateMs) => {
      ticks.push(lateMs);
      machine.deadlineMs += 100;
    },
  });
  return { scheduler, machine, ticks };
}

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  vi.stubGlobal("setImmediate", (immediate: () => void) => immediates.push(immediate));
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllGlobals();
  immediates.length = 0;
});

describe("TickScheduler", () => {
  test("ticks at the new deadline when arm finds an earlier one", () => {
    const { scheduler, machine, ticks } = setUp();
    scheduler.arm(performance.now());
    machine.deadlineMs -= 60;
    scheduler.arm(performance.now());

    vi.advanceTimersByTime(39);
    expect(ticks).toEqual([]);
    vi.advanceTimersByTime(1);

    expect(ticks).toEqual([0]);
  });

  test("does not tick before a deadline that has a fraction", () => {
    const { scheduler, machine, ticks } = setUp();
    machine.deadlineMs += 0.5;
    scheduler.arm(performance.now());

    vi.advanceTimersByTime(101);

    expect(ticks).toEqual([0.5]);
  });

  test("hold delays the tick until two turns after the latest call", () => {
    const { scheduler, ticks } = setUp();
    scheduler.hold();
    endTurn();
    scheduler.hold();
    scheduler.arm(performance.now());
    vi.advanceTimersByTime(1_000);
    endTurn();
    expect(ticks).toEqual([]);

    endTurn();

    expect(ticks).toEqual([0]);
    expect(scheduler.isHolding).toBe(false);
  });

  test("stop cancels all pending ticks", () => {
    const { scheduler, ticks } = setUp();
    scheduler.arm(performance.now());
    scheduler.hold();

    scheduler.stop();
    endTurn();
    endTurn();
    vi.advanceTimersByTime(1_000);

    expect(ticks).toEqual([]);
  });
});
