import { expect, test } from "vitest";
import { isMajorityLost, recoveryDelayMs } from "../../../../src/core/recovery/majority-loss-rules.ts";

const NEVER = Number.POSITIVE_INFINITY;

test.each([
  [false, 1, 0],
  [false, 2, 1],
  [false, 3, 2],
  [true, 1, 1],
  [true, 2, 2],
  [true, 2, 3],
])("isMajorityLost returns %s with %i survivors and %i missing", (isLost, survivors, missing) => {
  expect(isMajorityLost({ survivors, missing: Array(missing).fill("none") })).toBe(isLost);
});

test.each([
  [8_000, "replaced", ["ended", "unlisted"]],
  [NEVER, "replaced", ["ended", "none"]],
  [NEVER, "replaced", ["none"]],
  [3_000, "replaced", ["ended"]],
  [8_000, "replaced", ["unlisted"]],
  [8_000, "always", ["none", "none"]],
  [NEVER, "never", ["ended"]],
] as const)("recoveryDelayMs returns %d in mode %s with the evidence %j", (delayMs, mode, missing) => {
  expect(recoveryDelayMs({ survivors: 1, missing, hasReplacement: true }, mode, 5_000)).toBe(delayMs);
});

test.each([
  [NEVER, "unlisted"],
  [3_000, "ended"],
] as const)("recoveryDelayMs returns %d for an %s member without a replacement", (delayMs, evidence) => {
  expect(recoveryDelayMs({ survivors: 1, missing: [evidence] }, "replaced", 5_000)).toBe(delayMs);
});
