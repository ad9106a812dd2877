import { describe, expect, test } from "vitest";
import { StallDetector } from "../../../../src/server/resources/stall-detector.ts";

function dueAt(ms: number): StallDetector {
  const watch = new StallDetector();
  watch.expect(ms);
  return watch;
}

describe("StallDetector", () => {
  test("fired reports a stall only if the timer is more than 100 ms late", () => {
    expect(dueAt(100).fired(99)).toEqual({ lateMs: 0, stallMs: 0 });
    expect(dueAt(100).fired(200)).toEqual({ lateMs: 100, stallMs: 0 });
    expect(dueAt(100).fired(201)).toEqual({ lateMs: 101, stallMs: 101 });
  });

  test("enter reports a stall once, to the first input after it", () => {
    const watch = dueAt(100);

    expect(watch.enter(5_100)).toBe(5_000);
    expect(watch.enter(5_100)).toBe(0);
    expect(watch.fired(5_110)).toEqual({ lateMs: 5_010, stallMs: 0 });
  });

  test("fired reports a second stall that follows the one that enter reported", () => {
    const watch = dueAt(100);
    watch.enter(1_100);

    expect(watch.fired(1_800).stallMs).toBe(700);
  });

  test("fired reports a long turn in which no single input was slow", () => {
    const watch = dueAt(100);

    const entries = [150, 240, 330, 420].map((nowMs) => watch.enter(nowMs));

    expect(entries).toEqual([0, 0, 0, 0]);
    expect(watch.fired(430).stallMs).toBe(330);
  });

  test("enter reports nothing after an idle wait for a distant timer", () => {
    const watch = dueAt(250);
    watch.enter(0);

    expect(watch.enter(300)).toBe(0);
  });

  test("fired counts from the last input if the timer was set for the past", () => {
    const watch = new StallDetector();
    watch.enter(1_000);
    watch.expect(0);

    expect(watch.fired(1_001)).toEqual({ lateMs: 1, stallMs: 0 });
  });
});
