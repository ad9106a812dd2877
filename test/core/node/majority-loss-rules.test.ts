import { describe, expect, test } from "vitest";
import { isMajorityLost, recoveryDelayMs } from "../../../src/core/node/majority-loss-rules.ts";
import { MEMBERSHIP_DEFAULTS } from "../../../src/core/options.ts";

const NEVER = Number.POSITIVE_INFINITY;

describe("recovery rules", () => {
  test.each([
    [1, 0, false],
    [2, 1, false],
    [3, 2, false],
    [1, 1, true],
    [2, 2, true],
    [2, 3, true],
  ])("with %i survivors and %i missing, the majority is lost: %s", (survivors, missing, isLost) => {
    expect(isMajorityLost({ survivors, missing, refusing: 0, newcomers: 0 })).toBe(isLost);
  });

  test.each([
    ["replaced", 1, 2, 0, 2, 8_000],
    ["replaced", 1, 2, 0, 1, 60_000],
    ["replaced", 1, 2, 2, 0, NEVER],
    ["replaced", 1, 4, 0, 1, NEVER],
    ["replaced", 1, 1, 0, 0, NEVER],
    ["replaced", 1, 1, 1, 0, 3_000],
    ["always", 1, 4, 0, 0, 8_000],
    ["never", 1, 1, 1, 1, NEVER],
  ] as const)(
    "%s: %i survivors, %i missing, %i refusing and %i newcomers wait %d ms",
    (mode, survivors, missing, refusing, newcomers, delayMs) => {
      const census = { survivors, missing, refusing, newcomers };

      expect(recoveryDelayMs(census, mode, MEMBERSHIP_DEFAULTS)).toBe(delayMs);
    },
  );
});
