import { describe, expect, test } from "vitest";
import { CallQueue } from "../../../../../src/client/core/flow-control/call-queue.ts";
import { FastPathGate } from "../../../../../src/client/core/requests/fast-path-gate.ts";

const nodeWith = (peakDelayMs: number) => [
  { health: { peakDelayMs, lastHeardMs: 0 }, load: { inFlight: 0, queue: new CallQueue() }, warmUpSets: 0 },
];

describe("FastPathGate", () => {
  test.each([
    [200, true],
    [199, false],
  ])("after %i successes and one fallback, admit returns %s", (successes, isOpen) => {
    const gate = new FastPathGate();
    for (let count = 0; count < successes; count++) gate.succeeded();

    gate.fellBack(0);

    expect(gate.admit("key", 1, nodeWith(0))).toBe(isOpen);
  });

  test("doubles its pause up to 32 s while each new try fails", () => {
    const gate = new FastPathGate();
    let nowMs = 0;

    const pauses = Array.from({ length: 6 }, () => {
      const sinceMs = nowMs;
      gate.fellBack(nowMs);
      while (!gate.admit("key", nowMs, nodeWith(0))) nowMs += 1_000;
      return (nowMs - sinceMs) / 1_000;
    });

    expect(pauses).toEqual([2, 4, 8, 16, 32, 32]);
  });

  test.each([
    [0, 10, 50],
    [1_000, 10, 1],
    [969, 1_000, 50],
  ])("admits %i of 1,000 sets of %i keys when a node has been %i ms late", (count, keys, delayMs) => {
    const gate = new FastPathGate();

    const admitted = Array.from({ length: 1_000 }, (_, ms) =>
      gate.admit(`${ms % keys}`, ms, nodeWith(delayMs)),
    );

    expect(admitted.filter(Boolean)).toHaveLength(count);
  });
});
