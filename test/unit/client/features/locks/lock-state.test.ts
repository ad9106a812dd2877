import { describe, expect, test } from "vitest";
import { isLockState, type LockState } from "../../../../../src/client/features/locks/lock-state.ts";

const held: LockState = {
  holder: "a",
  leaseMs: 10_000,
  beat: 4,
  beatAt: 50,
  token: 9,
  as: "ada",
  waiting: ["b", "c"],
};

describe("The state of a lock", () => {
  test("is told from other values", () => {
    const others = ["token", 1, null, [], {}, { ...held, waiting: [1] }, { ...held, leaseMs: Number.NaN }];

    expect([held, ...others].map(isLockState)).toEqual([true, ...others.map(() => false)]);
  });
});
