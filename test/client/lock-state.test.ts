import { describe, expect, test } from "vitest";
import { type LockState, without, withWaiting } from "../../src/client/locks/lock-state.ts";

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
    expect(without(held, "a", 70)).toEqual({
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
    expect(without({ ...held, waiting: [] }, "a", 70)).toBeUndefined();
  });

  test("loses one who waits, and leaves the lock to its holder", () => {
    expect(without(held, "b", 70)).toEqual({ ...held, waiting: ["c"] });
  });

  test("takes everybody once, at the end, and at most a thousand", () => {
    const full = { ...held, waiting: Array.from({ length: 1_000 }, (_, index) => `w${index}`) };

    expect(withWaiting(held, "d").waiting).toEqual(["b", "c", "d"]);
    expect(withWaiting(held, "c")).toBe(held);
    expect(withWaiting(full, "d")).toBe(full);
  });
});
