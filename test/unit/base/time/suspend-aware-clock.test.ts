import { describe, expect, test } from "vitest";
import { SuspendAwareClock } from "../../../../src/base/time/suspend-aware-clock.ts";

const HOUR_MS = 3_600_000;

/** Simulates the clocks of a Linux machine. */
class Machine {
  monoMs = 5_000;
  wallMs = 1_800_000_000_000;
  bootMs = 70_000;
  asked = 0;
  readonly #clock = new SuspendAwareClock(this.monoMs, this.wallMs, () => {
    this.asked++;
    return Math.floor(this.bootMs / 10) * 10;
  });

  run(ms: number): void {
    this.monoMs += ms;
    this.sleep(ms);
  }

  sleep(ms: number): void {
    this.wallMs += ms;
    this.bootMs += ms;
  }

  read(): number {
    return this.#clock.read(this.monoMs, this.wallMs);
  }
}

describe("SuspendAwareClock", () => {
  test("is the monotonic clock while the machine is awake, and asks for no other", () => {
    const machine = new Machine();

    for (const ms of [0.5, 10, HOUR_MS]) {
      machine.run(ms);
      expect(machine.read()).toBe(machine.monoMs);
    }

    expect(machine.asked).toBe(1);
  });

  test("counts each sleep", () => {
    const machine = new Machine();

    machine.sleep(HOUR_MS);
    const afterFirst = machine.read() - machine.monoMs;
    machine.run(1_234);
    machine.sleep(7_000);
    const afterSecond = machine.read() - machine.monoMs;

    expect(Math.abs(afterFirst - HOUR_MS)).toBeLessThanOrEqual(10);
    expect(Math.abs(afterSecond - HOUR_MS - 7_000)).toBeLessThanOrEqual(20);
  });

  test("takes no wall clock that is set for sleep", () => {
    const machine = new Machine();

    for (const ms of [HOUR_MS, -HOUR_MS, 500]) {
      machine.wallMs += ms;
      machine.run(3);
      expect(machine.read()).toBe(machine.monoMs);
    }
  });

  test("does not jump later for a suspension during which the wall clock was set back", () => {
    const machine = new Machine();
    machine.sleep(5_000);
    machine.wallMs -= 20_000;
    const awakeMs = machine.read();

    machine.run(30);
    machine.wallMs += 20_000;

    expect(machine.read() - awakeMs).toBe(30);
  });

  test("caps a suspension that the system reports at the wall clock's advance", () => {
    const machine = new Machine();
    machine.bootMs += 30 * 24 * HOUR_MS;
    machine.wallMs += 300;

    expect(machine.read()).toBe(machine.monoMs + 300);
  });
});
