import { expect, test } from "vitest";
import { judgePromises } from "../../../../src/core/quorum/judge-promises.ts";

const DECIDED = {
  ...{ hasEntry: true, isOnMajority: true, mayBeEvicted: false, isAnyToAsk: true, replacesRetry: false },
  ...{ needsNewVersion: false, mayFirstLack: false, canHintFirst: false },
};

test.each([
  ["askAll", { isOnMajority: false, mayBeEvicted: true }],
  ["reportAbsent", { isOnMajority: false, mayBeEvicted: true, isAnyToAsk: false, replacesRetry: true }],
  ["reportAbsent", { isOnMajority: false, hasEntry: false }],
  ["writeBackWithRetry", { replacesRetry: true, isOnMajority: false }],
  ["writeBack", { isOnMajority: false }],
  ["writeBack", { needsNewVersion: true, mayFirstLack: true, canHintFirst: true }],
  ["hintAndReport", { mayFirstLack: true, canHintFirst: true }],
  ["writeBack", { mayFirstLack: true }],
  ["report", { mayBeEvicted: true, canHintFirst: true }],
])("judgePromises returns %s for %j", (verdict, findings) => {
  expect(judgePromises({ ...DECIDED, ...findings })).toBe(verdict);
});
