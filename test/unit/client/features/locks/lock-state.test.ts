import { describe, expect, test } from "vitest";
import {
  isLockState,
  type LockState,
  released,
} from "../../../../../src/client/features/locks/lock-state.ts";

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
  test("gives the turn to the first who waits when its holder goes, for a second", () => {
    expect(released(held, 70)).toEqual({
      holder: "b",
      leaseMs: 1_000,
      beat: 0,
      beatAt: 70,
      token: 0,
      as: "",
      waiting: ["c"],
    });
  });

  test("is gone with the last one", () => {
    expect(released({ ...held, waiting: [] }, 70)).toBeUndefined();
  });

  test("is told from other values", () => {
    const others = ["token", 1, null, [], {}, { ...held, waiting: [1] }, { ...held, leaseMs: Number.NaN }];

    expect([held, ...others].map(isLockState)).toEqual([true, ...others.map(() => false)]);
  });
});
