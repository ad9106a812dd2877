import { describe, expect, test } from "vitest";
import { SkewCorrectedClock } from "../../../src/core/liveness/skew-corrected-clock.ts";

const WALL = 1_800_000_000_000;
const now = (monoMs: number, errorMs = 0) => ({ monoMs, wallMs: WALL + monoMs + errorMs });

describe("SkewCorrectedClock", () => {
  test("is the own wall clock plus the correction", () => {
    const time = new SkewCorrectedClock(now(0));
    expect(time.at(now(10))).toEqual(now(10));

    time.correct(-70);

    expect(time.at(now(20))).toEqual(now(20, -70));
  });

  test("does not follow a jump until the others' clocks were compared with it", () => {
    const time = new SkewCorrectedClock(now(0));
    time.correct(0);
    time.at(now(10));

    expect(time.at(now(20, 3_600_000))).toEqual(now(20));
    expect(time.at(now(1000, 3_600_000))).toEqual(now(1000));
    time.correct(-3_600_000);
    expect(time.at(now(1100, 3_600_000))).toEqual(now(1100));
  });

  test("does not accept a clock jump on measurements from before the jump", () => {
    let jumps = 0;
    const time = new SkewCorrectedClock(now(0), { jumped: () => void jumps++, leapt: () => {} });
    time.correct(0);
    time.at(now(10, 3_600_000));

    expect(time.at(now(5_000, 3_600_000))).toEqual(now(5_000));
    expect(jumps).toBe(1);
  });

  test("accepts a clock jump after a second if no peer disagrees", () => {
    const time = new SkewCorrectedClock(now(0));
    time.correct(0);
    time.at(now(20, 5000));
    time.trustOwn();

    expect(time.at(now(1020, 5000))).toEqual(now(1020, 5000));
  });

  test("keeps its correction after its peers have gone, until the clock is set", () => {
    const time = new SkewCorrectedClock(now(0, 3_600_000));
    time.correct(-3_600_000);
    time.trustOwn();

    expect(time.at(now(60_000, 3_600_000))).toEqual(now(60_000));

    time.at(now(61_000));
    expect(time.at(now(61_500))).toEqual(now(61_500));
    time.trustOwn();
    expect(time.at(now(62_000))).toEqual(now(62_000));
    expect(time.skewMs).toBe(0);
  });

  test("holds on to nothing that was never compared, and does not know the time for a second after a jump", () => {
    const time = new SkewCorrectedClock(now(0, 3_600_000));
    expect(time.isKnown(now(10, 3_600_000))).toBe(true);

    time.trustOwn();
    expect(time.at(now(20))).toEqual(now(20));
    time.correct(-3_600_000);

    expect(time.isKnown(now(1_019))).toBe(false);
    expect(time.isKnown(now(1_020))).toBe(true);
  });

  test("follows no jump, and keeps its correction, while there is nothing to compare it with", () => {
    const time = new SkewCorrectedClock(now(0));
    time.correct(-70);
    time.at(now(20, 5000));

    expect(time.at(now(60_000, 5000))).toEqual(now(60_000, -70));

    time.correct(-5070);
    expect(time.at(now(60_100, 5000))).toEqual(now(60_100, -70));
  });

  test("holds the time from before the first of several jumps", () => {
    const time = new SkewCorrectedClock(now(0));
    time.correct(-70);
    time.at(now(20, 5000));
    time.at(now(500, -5000));

    expect(time.at(now(1400, -5000))).toEqual(now(1400, -70));
  });

  describe("after a leap forward", () => {
    function leapt(ms = 3_600_000) {
      const leaps: number[] = [];
      const time = new SkewCorrectedClock(now(0), {
        jumped: () => {},
        leapt: (leapMs) => void leaps.push(leapMs),
      });
      time.correct(0);
      time.at(now(20, ms));
      return { time, leaps };
    }

    test("does not know the time until the clock was compared, and drops nothing meanwhile", () => {
      const { time, leaps } = leapt();

      expect(leaps).toEqual([3_600_000]);
      expect(time.isKnown(now(60_000, 3_600_000))).toBe(false);
      expect(time.at(now(60_000, 3_600_000))).toEqual(now(60_000));
    });

    test("follows it at once when the others' clocks show the same", () => {
      const { time } = leapt();
      expect(time.addedMs).toBe(-3_600_000);

      time.correct(0);

      expect(time.isKnown(now(30, 3_600_000))).toBe(true);
      expect(time.at(now(30, 3_600_000))).toEqual(now(30, 3_600_000));
    });

    test("keeps the time from before it when the others' clocks do", () => {
      const { time, leaps } = leapt();

      time.correct(-3_600_000);

      expect(time.isKnown(now(30, 3_600_000))).toBe(true);
      expect(time.at(now(30, 3_600_000))).toEqual(now(30));
      expect(leaps).toHaveLength(1);
    });

    test("knows the time all along when it was less than a second", () => {
      const { time, leaps } = leapt(900);

      expect(leaps).toEqual([]);
      expect(time.isKnown(now(30, 900))).toBe(true);
    });
  });

  test("reports a clock jump when the other nodes' clocks are suddenly ahead", () => {
    const leaps: number[] = [];
    const time = new SkewCorrectedClock(now(0), { jumped: () => {}, leapt: (ms) => void leaps.push(ms) });
    time.correct(60_000);
    expect(leaps).toEqual([]);

    time.correct(62_000);
    time.correct(1_000);

    expect(leaps).toEqual([2_000]);
  });
});
