import { describe, expect, test } from "vitest";
import { FastPathGate } from "../../../src/client/flow-control/fast-path-gate.ts";

const nodeWith = (peakDelayMs: number) => [{ peakDelayMs }];

describe("FastPathGate", () => {
  test.each([
    [200, true],
    [199, false],
  ])("after %i successes and one fallback, isOpen returns %s", (successes, isOpen) => {
    const gate = new FastPathGate();
    for (let count = 0; count < successes; count++) gate.succeeded();

    gate.fellBack(0);

    expect(gate.isOpen(1, nodeWith(0))).toBe(isOpen);
  });

  test("doubles its pause up to 32 s while each new try fails", () => {
    const gate = new FastPathGate();
    let nowMs = 0;

    const pauses = Array.from({ length: 6 }, () => {
      const sinceMs = nowMs;
      gate.fellBack(nowMs);
      while (!gate.isOpen(nowMs, nodeWith(0))) nowMs += 1_000;
      return (nowMs - sinceMs) / 1_000;
    });

    expect(pauses).toEqual([2, 4, 8, 16, 32, 32]);
  });

  test("stays closed after its pause until no node is busy", () => {
    const gate = new FastPathGate();
    gate.fellBack(0);

    expect([50, 1].map((ms) => gate.isOpen(60_000, nodeWith(ms)))).toEqual([false, true]);
  });
});
