import { describe, expect, test } from "vitest";
import type { NodeFlags } from "../../../../src/cli/node-options.ts";
import { hasSmallQuota } from "../../../../src/cli/process/low-cpu-quota-startup.ts";
import { warmUp } from "../../../../src/cli/process/warm-up.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";

test.each<[string, number | undefined, Partial<NodeFlags>, boolean]>([
  ["no quota", undefined, {}, false],
  ["a whole core", 1, {}, false],
  ["half a core", 0.5, {}, true],
  ["a quota that a supervisor's nodes share", 0.5, { supervised: true }, false],
  ["a quota that a local cluster shares", 0.5, { ownerPid: 1 }, false],
])("hasSmallQuota judges %s", (_, cores, flags, isSmall) => {
  const quota = cores === undefined ? undefined : { cores, folder: "" };

  expect(hasSmallQuota(quota, { logLevel: "info", ...flags })).toBe(isSmall);
});

describe("warmUp", () => {
  test("makes calls that its cluster answers", { skip: IS_QUICK_TIER }, async () => {
    expect(await warmUp(new AbortController().signal, 5)).toBeGreaterThan(0);
  });

  test("ends when its signal aborts", async () => {
    await expect(warmUp(AbortSignal.abort(new Error("late")))).rejects.toThrow("late");
  });
});
