import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { HybridClock, isTooFarAhead, stampOf, wallMsOf } from "../../../../src/core/cluster/hybrid-clock.ts";

const NOW = 1_800_000_000_000;

describe("HybridClock", () => {
  test("issues strictly increasing stamps whatever the wall clock does", () => {
    fc.assert(
      fc.property(fc.array(fc.integer({ min: -100_000, max: 100_000 }), { minLength: 2 }), (jumps) => {
        const clock = new HybridClock(500);
        let wallMs = NOW;
        let last = 0;
        for (const jump of jumps) {
          wallMs += jump;
          const stamp = clock.next(wallMs);
          expect(stamp).toBeGreaterThan(last);
          expect(Number.isSafeInteger(stamp)).toBe(true);
          last = stamp;
        }
      }),
    );
  });

  test("issues stamps above everything it observed", () => {
    const clock = new HybridClock(500);
    const remote = stampOf(NOW + 400) + 17;

    clock.observe(remote, NOW);

    expect(clock.next(NOW)).toBe(remote + 1);
  });

  test("follows the wall clock when that is ahead", () => {
    const clock = new HybridClock(500);
    clock.next(NOW);

    expect(clock.next(NOW + 5)).toBe(stampOf(NOW + 5));
    expect(wallMsOf(stampOf(NOW + 5))).toBe(NOW + 5);
  });

  test("observe ignores a stamp that is implausibly far ahead", () => {
    const clock = new HybridClock(500);

    clock.observe(stampOf(NOW + 1501), NOW);

    expect(clock.next(NOW)).toBe(stampOf(NOW));
  });

  test("review resets the clock after its stamps have been implausibly far ahead for a second", () => {
    const clock = new HybridClock(500);
    clock.next(NOW + 3_600_000);

    clock.review({ monoMs: 0, wallMs: NOW });
    clock.review({ monoMs: 900, wallMs: NOW + 900 });
    expect(clock.next(NOW + 900)).toBeGreaterThan(stampOf(NOW + 3_600_000));
    clock.review({ monoMs: 1100, wallMs: NOW + 1100 });

    expect(clock.next(NOW + 1100)).toBe(stampOf(NOW + 1100) + 1);
  });

  test("isTooFarAhead is true only beyond the allowed skew", () => {
    const clock = { wallMs: NOW, skewMsMax: 500, held: 0 };
    expect(isTooFarAhead(stampOf(NOW + 500), clock)).toBe(false);
    expect(isTooFarAhead(stampOf(NOW + 501), clock)).toBe(true);
  });

  test("isTooFarAhead accepts the successor of the stored version", () => {
    const clock = { wallMs: NOW, skewMsMax: 500, held: stampOf(NOW + 3_600_000) };

    expect(isTooFarAhead(clock.held + 1, clock)).toBe(false);
    expect(isTooFarAhead(stampOf(NOW + 3_600_501), clock)).toBe(true);
  });

  test("next exceeds a stored future version without advancing the clock to it", () => {
    const clock = new HybridClock(500);
    const held = stampOf(NOW + 3_600_000);

    expect(clock.next(NOW, held)).toBe(held + 1);
    expect(clock.next(NOW)).toBe(stampOf(NOW) + 1);
  });

  test("reports when its versions are implausibly far ahead", () => {
    const clock = new HybridClock(500);
    clock.next(NOW + 3_600_000);

    expect(clock.isImplausible(NOW)).toBe(true);
    expect(clock.isImplausible(NOW + 3_600_000)).toBe(false);
  });

  test("stamps stay safe integers for decades", () => {
    expect(Number.isSafeInteger(stampOf(Date.UTC(2090, 0, 1)) + 4095)).toBe(true);
  });
});
