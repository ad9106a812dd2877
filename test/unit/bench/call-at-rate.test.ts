// Tests the benchmarks' open-loop load generator, which makes calls at a fixed rate.

import { expect, test } from "vitest";
import { callAtRate } from "../../../bench/lib/call-at-rate.ts";

test("callAtRate makes calls when they are due, and times a stall in each call that was due in it", async () => {
  const made: number[] = [];
  const make = async (index: number) => {
    made.push(index);
    if (index === 10) for (const startMs = performance.now(); performance.now() - startMs < 100; );
    if (index === 11) throw Object.assign(new Error("No"), { code: "ERR_TIMEOUT" });
  };

  const { times, failed } = await callAtRate({ ms: 200, rate: 100, make });

  expect(made).toEqual(Array.from({ length: 20 }, (_, index) => index));
  expect(times.count).toBe(20);
  expect(times.maxMs).toBeGreaterThanOrEqual(99);
  // Five calls were due in the second half of the stall. Their latencies include the wait for its end.
  expect(times.percentileMs(70)).toBeGreaterThan(10);
  expect(failed).toEqual({ ERR_TIMEOUT: 1 });
});
