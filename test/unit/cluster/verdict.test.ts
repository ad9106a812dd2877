import { expect, test } from "vitest";
import { latencyGoal, performanceCheck } from "../../../cluster/scenarios.ts";
import { hasPassed, verdictLines } from "../../../cluster/verdict.ts";

test.each([
  [0, 300, ["Every promise was kept.", expect.stringMatching(/^Missed latency goals.*kill \(stall\)/)]],
  [1, 200, ["Broken promises: kill (failed calls).", "Every latency goal was met."]],
])(
  "verdictLines tells promises from goals after %i failed calls and a stall of %i ms",
  (failed, ms, lines) => {
    const checks = [performanceCheck("failed calls", failed, 0), latencyGoal("stall", ms, 250)];

    expect(verdictLines([{ scenario: "kill", checks }])).toEqual(lines);
  },
);

test.each([
  [true, 0, 300, false],
  [false, 0, 300, true],
  [true, 0, 200, true],
  [false, 1, 200, false],
])(
  "hasPassed returns %s after %i failed calls and a stall of %i ms when isStrict is %s",
  (expected, failed, ms, isStrict) => {
    const checks = [performanceCheck("failed calls", failed, 0), latencyGoal("stall", ms, 250)];

    expect(hasPassed([{ checks }], { isStrict })).toBe(expected);
  },
);
