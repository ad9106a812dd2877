import { expect, test } from "vitest";
import { judgeIntent } from "../../../../src/core/transactions/judge-intent.ts";

const OPEN = { record: undefined, mayBeExpired: false, mayBeCleared: false, isInvalidated: false };

test.each([
  ["committed", { record: "committed", mayBeExpired: true, mayBeCleared: true, isInvalidated: true }],
  ["unknown", { record: "unknown", mayBeExpired: true }],
  ["lost", { mayBeExpired: true, mayBeCleared: true }],
  ["unknown", { mayBeCleared: true, isInvalidated: true }],
  ["mustAbort", { isInvalidated: true }],
  ["undecided", {}],
] as const)("judgeIntent returns %s for %j", (verdict, findings) => {
  expect(judgeIntent({ ...OPEN, ...findings })).toBe(verdict);
});
