import { describe, expect, test } from "vitest";
import { SkewCorrectedClock } from "../../../../src/core/liveness/skew-corrected-clock.ts";

const WALL = 1_800_000_000_000;
const now = (monoMs: number, errorMs = 0) => ({ monoMs, wallMs: WALL + monoMs + errorMs });

describe("SkewCorrectedClock", () => {
  test("at returns the local wall time plus the correction", () => {
    const time = new SkewCorrectedClock(now(0));
    expect(time.at(now(10))).toEqual(now(10));

    time.correct(-70);

    expect(time.at(now(20))).toEqual(now(20, -70));
  });

  test("ignores a clock jump that peers have not confirmed", () => {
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

  test("follows a jump of a never-measured clock, and reports the time as unknown for a second", () => {
    const time = new SkewCorrectedClock(now(0, 3_600_000));
    expect(time.isKnown(now(10, 3_600_000))).toBe(true);

    time.trustOwn();
    expect(time.at(now(20))).toEqual(now(20));
    time.correct(-3_600_000);

    expect(time.isKnown(now(1_019))).toBe(false);
    expect(time.isKnown(now(1_020))).toBe(true);
  });

  test("ignores a clock jump and keeps its correction while no measurement arrives", () => {
    const time = new SkewCorrectedClock(now(0));
    time.correct(-70);
    time.at(now(20, 5000));

    expect(time.at(now(60_000, 5000))).toEqual(now(60_000, -70));

    time.correct(-5070);
    expect(time.at(now(60_100, 5000))).toEqual(now(60_100, -70));
  });

  test("keeps the time from before the first jump when the clock jumps twice", () => {
    const time = new SkewCorrectedClock(now(0));
    time.correct(-70);
    time.at(now(20, 5000));
    time.at(now(500, -5000));

    expect(time.at(now(1400, -5000))).toEqual(now(1400, -70));
  });

  describe("after a forward jump", () => {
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

    test("keeps the old time, and reports it as unknown, until the skew is measured", () => {
      const { time, leaps } = leapt();

      expect(leaps).toEqual([3_600_000]);
      expect(time.isKnown(now(60_000, 3_600_000))).toBe(false);
      expect(time.at(now(60_000, 3_600_000))).toEqual(now(60_000));
    });

    test("adopts the new time at once when the peers' clocks agree with it", () => {
      const { time } = leapt();
      expect(time.addedMs).toBe(-3_600_000);

      time.correct(0);

      expect(time.isKnown(now(30, 3_600_000))).toBe(true);
      expect(time.at(now(30, 3_600_000))).toEqual(now(30, 3_600_000));
    });

    test("keeps the old time when the peers' clocks have not jumped", () => {
      const { time, leaps } = leapt();

      time.correct(-3_600_000);

      expect(time.isKnown(now(30, 3_600_000))).toBe(true);
      expect(time.at(now(30, 3_600_000))).toEqual(now(30));
      expect(leaps).toHaveLength(1);
    });

    test.each([101, 900])("reports a leap that awaits comparison after a jump of only %i ms", (ms) => {
      const { time, leaps } = leapt(ms);

      expect(leaps).toEqual([ms]);
      expect([time.isLeapUnresolved, time.isLeapLong]).toEqual([true, false]);
    });

    test("adopts the new time without a comparison when the jump is at most 100 ms", () => {
      const { time, leaps } = leapt(100);

      expect(leaps).toEqual([]);
      expect(time.isKnown(now(30, 100))).toBe(true);
      expect(time.at(now(30, 100))).toEqual(now(30, 100));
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
