import { describe, expect, test } from "vitest";
import { JoinTimeout, LeaveTimeout } from "../../../../src/core/rebalance/join-leave-timeouts.ts";

describe("JoinTimeout", () => {
  test("nextAction returns withdraw only after a minute without progress", () => {
    const patience = new JoinTimeout();

    for (let second = 0; second <= 59; second++)
      expect(patience.nextAction("a", second * 1_000)).toBeUndefined();
    expect(patience.nextAction("b", 60_000)).toBeUndefined();
    expect(patience.nextAction("b", 119_999)).toBeUndefined();
    expect(patience.nextAction("b", 120_000)).toBe("withdraw");
    expect(patience.isOut).toBe(true);
  });

  test("does not time out without a pre-copy", () => {
    const patience = new JoinTimeout();
    patience.nextAction("a", 0);
    patience.nextAction(undefined, 50_000);

    expect(patience.nextAction("a", 70_000)).toBeUndefined();
    expect(patience.nextAction("a", 129_000)).toBeUndefined();
  });

  test("retries the join after 30 s, and doubles the delay each time", () => {
    const patience = new JoinTimeout();
    const outMs: number[] = [];
    let nowMs = 0;
    for (let time = 0; time < 7; time++) {
      while (patience.nextAction("a", nowMs) !== "withdraw") nowMs += 1_000;
      const sinceMs = nowMs;
      while (patience.nextAction("a", nowMs) !== "return") nowMs += 1_000;
      outMs.push(nowMs - sinceMs);
    }

    expect(outMs).toEqual([30_000, 60_000, 120_000, 240_000, 480_000, 480_000, 480_000]);
  });
});

describe("LeaveTimeout", () => {
  test("isOver is true after two minutes without a reset", () => {
    const patience = new LeaveTimeout();

    expect(patience.isOver(false, 0)).toBe(false);
    expect(patience.isOver(true, 100_000)).toBe(false);
    expect(patience.isOver(false, 110_000)).toBe(false);
    expect(patience.isOver(false, 229_999)).toBe(false);
    expect(patience.isOver(false, 230_000)).toBe(true);
  });
});
