// Smoke tests of the benchmarks. They check that short runs give consistent results, and ignore speed.

import { describe, expect, test, vi } from "vitest";
import type { Target } from "../../../src/benchmarks/load/client-interface.ts";
import { openTarget } from "../../../src/benchmarks/load/clients.ts";
import { cpuMicrosOf } from "../../../src/benchmarks/load/cpu-time.ts";
import { drive } from "../../../src/benchmarks/load/load-driver.ts";
import { summarize } from "../../../src/benchmarks/load/measurement.ts";
import { fill, keyOf, loadOf, type Work } from "../../../src/benchmarks/load/workload.ts";

// A busy machine may complete no call in such a short run, so the tests repeat it until it counts some.
const WORK = { valueBytes: 100, keys: 200, outstanding: 8, warmupMs: 20, measureMs: 60 } as const;

async function measure(target: Target, work: Work) {
  return summarize([await drive({ ...loadOf(target, work), ms: work.measureMs })]);
}

describe("A workload", () => {
  test("counts calls, and finds all values right, against a client that asks nobody", async () => {
    const target = await openTarget({ client: "null", addresses: [] });
    await fill(target, WORK);

    const result = await vi.waitUntil(async () => {
      const measured = await measure(target, { ...WORK, operation: "get" });
      return measured.operationsPerSecond > 0 && measured;
    }, 20_000);

    expect(result.wrong).toBe(0);
    expect(result.p50Ms).toBeLessThanOrEqual(result.p999Ms);
  });

  test("counts values that are not what was stored", async () => {
    const target = await openTarget({ client: "null", addresses: [] });

    await vi.waitFor(async () => {
      const result = await measure(target, { ...WORK, operation: "getMany", batch: 10 });

      expect(result.wrong).toBeGreaterThan(0);
    });
  });

  test("keeps to the rate of an open loop", async () => {
    const target = await openTarget({ client: "null", addresses: [] });
    await fill(target, WORK);

    await vi.waitFor(async () => {
      const result = await measure(target, { ...WORK, operation: "get", rate: 2_000, measureMs: 300 });

      expect(result.operationsPerSecond).toBeGreaterThan(1_000);
      expect(result.operationsPerSecond).toBeLessThan(4_000);
    });
  });
});

test("keyOf makes keys of 24 bytes that differ by size and number", () => {
  const keys = [keyOf(100, 1), keyOf(100, 2), keyOf(1_024, 1)];

  expect(new Set(keys).size).toBe(3);
  for (const key of keys) expect(key.length).toBe(24);
});

test("cpuMicrosOf sees this process work and knows nothing of one that is not there", () => {
  expect(cpuMicrosOf([process.pid])).toBeGreaterThan(0);
  expect(cpuMicrosOf([2 ** 22 + 1])).toBe(0);
});
