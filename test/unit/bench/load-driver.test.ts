import { expect, test, vi } from "vitest";
import { Histogram } from "../../../src/base/structures/histogram.ts";
import { drive, LoadDriver } from "../../../src/benchmarks/load/load-driver.ts";

test("drive makes calls when they are due, and times a stall in each call that was due in it", async () => {
  const made: number[] = [];
  const make = async (index: number) => {
    made.push(index);
    if (index === 10) for (const startMs = performance.now(); performance.now() - startMs < 100; );
    if (index === 11) throw Object.assign(new Error("No"), { code: "ERR_TIMEOUT" });
  };

  const { latencies, failures } = await drive({ ms: 200, rate: 100, make });

  const times = Histogram.from(latencies);
  expect(made).toEqual(Array.from({ length: 20 }, (_, index) => index));
  expect(times.count).toBe(20);
  expect(times.maxMs).toBeGreaterThanOrEqual(99);
  // Five calls were due in the second half of the stall. Their latencies include the wait for its end.
  expect(times.percentileMs(70)).toBeGreaterThan(10);
  expect(failures).toEqual({ ERR_TIMEOUT: 1 });
});

test.each([
  [{}, 1_000, {}],
  [{ inFlightMax: 30 }, 30, { "skipped behind too many calls in flight": 970 }],
  [{ backlogMax: { turnMs: 20, overdueMs: 100 } }, 21, {}],
])(
  "LoadDriver with %j makes %d calls in its first turn after a stall of a second",
  async (limits, count, failures) => {
    using clock = vi.spyOn(performance, "now").mockReturnValue(0);
    const make = vi.fn(async () => {
      if (make.mock.calls.length === 2) queueMicrotask(() => void driver.stop());
    });
    const driver = new LoadDriver({ rate: 1_000, make, ...limits });

    clock.mockReturnValue(1_000);

    expect((await driver.ended).failures).toEqual(failures);
    expect(make).toHaveBeenCalledTimes(1 + count);
  },
);

test("drive with timesOnlySuccesses counts a failed call, and leaves out its latency", async () => {
  const make = (index: number) => (index % 2 === 0 ? Promise.resolve() : Promise.reject("refused"));

  const sample = await drive({ ms: 10, rate: 1_000, make, weigh: () => 3, timesOnlySuccesses: true });

  expect(sample).toMatchObject({ calls: 10, operations: 15, failures: { refused: 5 } });
  expect(Histogram.from(sample.latencies).count).toBe(5);
});
