import { expect, test } from "vitest";
import { judgePromises } from "../../../../src/core/quorum/judge-promises.ts";

const DECIDED = {
  ...{ hasEntry: true, isOnMajority: true, replacesRetry: false },
  ...{ needsNewVersion: false, mayFirstLack: false, canHintFirst: false },
};

test.each([
  ["reportAbsent", { isOnMajority: false, hasEntry: false }],
  ["writeBackWithRetry", { replacesRetry: true, isOnMajority: false }],
  ["writeBack", { isOnMajority: false }],
  ["writeBack", { needsNewVersion: true, mayFirstLack: true, canHintFirst: true }],
  ["hintAndReport", { mayFirstLack: true, canHintFirst: true }],
  ["writeBack", { mayFirstLack: true }],
  ["report", { canHintFirst: true }],
])("judgePromises returns %s for %j", (verdict, findings) => {
  expect(judgePromises({ ...DECIDED, ...findings })).toBe(verdict);
});
