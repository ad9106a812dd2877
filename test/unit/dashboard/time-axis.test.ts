import { expect, test } from "vitest";
import { timeAxisOf } from "../../../src/dashboard/time-axis.ts";

const NOW_MS = 3_601_000;

test.each([
  [0, 10_000, [3_595_000, 3_600_000]],
  [90_000, 90_000, [3_540_000, 3_570_000, 3_600_000]],
  [2_000_000, 900_000, [3_000_000, 3_300_000, 3_600_000]],
])("timeAxisOf gives %i ms of samples an axis of %i ms with round labels", (ageMs, spanMs, labelsMs) => {
  expect(timeAxisOf([{ atMs: NOW_MS - ageMs }], NOW_MS)).toMatchObject({ spanMs, labelsMs });
});
