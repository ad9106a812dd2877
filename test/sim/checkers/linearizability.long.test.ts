import { describe, expect, test } from "vitest";
import { checkKey } from "../../../cluster/linearizability.ts";

describe("checkKey", () => {
  test("finds the order when one of 40 increments with unknown outcomes took effect", () => {
    const increments = Array.from({ length: 40 }, (_, index) => ({
      callMs: index,
      returnMs: Number.POSITIVE_INFINITY,
      next: (sum: number) => sum + 1,
    }));
    const readsOne = { callMs: 50, returnMs: 51, next: (sum: number) => (sum === 1 ? sum : undefined) };

    expect(checkKey([...increments, readsOne], 0)).toBe("linearizable");
  });
});
