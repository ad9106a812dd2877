import { expect, test } from "vitest";
import { Awareness } from "../../../src/core/membership/local-health-score.ts";

test("Awareness keeps its score within its range", () => {
  const awareness = new Awareness(8);

  awareness.apply(-1);
  expect(awareness.score).toBe(0);

  awareness.apply(2);
  expect(awareness.score).toBe(2);

  awareness.apply(100);
  expect(awareness.score).toBe(7);
});
