import { expect, test } from "vitest";
import { LocalHealthScore } from "../../../../src/core/membership/local-health-score.ts";

test("LocalHealthScore keeps its score within its range", () => {
  const awareness = new LocalHealthScore(8);

  awareness.apply(-1);
  expect(awareness.score).toBe(0);

  awareness.apply(2);
  expect(awareness.score).toBe(2);

  awareness.apply(100);
  expect(awareness.score).toBe(7);
});
