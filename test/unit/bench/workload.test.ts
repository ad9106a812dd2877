import { setImmediate as nextTurn } from "node:timers/promises";
import { afterEach, describe, expect, test, vi } from "vitest";
import { Histogram } from "../../../src/base/structures/histogram.ts";
import type { Target } from "../../../src/benchmarks/load/client-interface.ts";
import { openTarget } from "../../../src/benchmarks/load/clients.ts";
import { LoadDriver } from "../../../src/benchmarks/load/load-driver.ts";
import { type Sample, summarize } from "../../../src/benchmarks/load/measurement.ts";
import { keyOf, loadOf, type Work } from "../../../src/benchmarks/load/workload.ts";

const WORK: Work = { operation: "get", valueBytes: 4, keys: 100, outstanding: 10, warmupMs: 0, measureMs: 0 };

/** Starts a run on an empty in-memory cache, some of whose calls are replaced. */
async function startRun(work: Partial<Work>, calls: Partial<Target> = {}, index = 0): Promise<LoadDriver> {
  const target = await openTarget({ client: "null", addresses: [] });
  return new LoadDriver(loadOf({ ...target, ...calls }, { ...WORK, ...work }, index));
}

/** Returns the first key that each caller of a closed loop reads. */
async function firstKeys(work: Partial<Work>, index = 0): Promise<string[]> {
  const get = vi.fn((key: string) => nextTurn(key));
  await (await startRun(work, { get }, index)).stop();
  return get.mock.calls.flat();
}

afterEach(() => vi.restoreAllMocks());

describe("loadOf", () => {
  test("divides the callers among the processes, which draw different keys", async () => {
    const keys = await Promise.all([0, 1, 2, 3].map((index) => firstKeys({ processes: 4 }, index)));

    expect(keys.map(({ length }) => length)).toEqual([3, 3, 2, 2]);
    expect(keys[0]).not.toEqual(keys[1]);
  });

  test.each([
    [0, 1 / 2],
    [2, 4 / 5],
  ])("with the Zipf exponent %d, draws the first of two keys at a share of %d", async (zipf, share) => {
    const keys = await firstKeys({ keys: 2, outstanding: 2_000, zipf });

    expect(keys.filter((key) => key === keyOf(4, 0)).length / keys.length).toBeCloseTo(share, 1);
  });

  test.each([
    [0, 4_000],
    [2_000, 2_200],
  ])("makes its share of the rate without waiting for answers, with a ramp of %d ms", async (rampMs, due) => {
    const clock = vi.spyOn(performance, "now").mockReturnValue(0);
    const get = vi.fn(() => nextTurn("abcd"));
    const run = await startRun({ rate: 8_000, processes: 4, rampMs }, { get });

    clock.mockReturnValue(2_000);
    while (get.mock.calls.length < 2) await nextTurn();
    const { p99Ms } = summarize([await run.stop()], 0);

    expect(get.mock.calls.length / due).toBeCloseTo(1, 1);
    expect(p99Ms).toBeGreaterThan(1_800);
  });

  test("counts a miss as a failure only if the mix has no deletes", async () => {
    const plain = await (await startRun({})).stop();
    const mixed = await (await startRun({ operation: { get: 9, delete: 1 } })).stop();

    expect(plain.failures).toEqual({ "get without a value": 10 });
    expect(mixed.failures).toEqual({});
  });

  test("counts failures by code, and no operation, when every call is rejected at once", async () => {
    const run = await startRun({ operation: "set" }, { set: () => Promise.reject({ code: "ERR_CLOSED" }) });

    expect(await run.stop()).toMatchObject({ operations: 0, failures: { "set ERR_CLOSED": 10 } });
  });
});

test("summarize takes percentiles over the calls of all processes, and adds their rates and failures", () => {
  const sampleOf = ({ operations, ms }: Record<"operations" | "ms", number>): Sample => {
    const latencies = new Histogram();
    for (let call = 0; call < operations; call++) latencies.record(ms);
    return {
      elapsedMs: 500,
      cpuMicros: 100,
      calls: operations + 2,
      operations,
      lastSuccessMs: 500,
      failures: { get: 2 },
      latencies: latencies.toData(),
    };
  };

  const result = summarize([sampleOf({ operations: 2, ms: 80 }), sampleOf({ operations: 98, ms: 0.1 })], 700);

  expect(result).toMatchObject({ operationsPerSecond: 200, p50Ms: 0.1, p99Ms: 80, wrong: 4 });
  expect(result).toMatchObject({ clientCpuMicros: 2, serverCpuMicros: 7, failures: { get: 4 } });
});
