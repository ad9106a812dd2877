import { describe, expect, test } from "vitest";
import { metricsOf, quantile, sumOfNodes, sumOfTime } from "../../../src/dashboard/metrics.ts";
import { packReport, parseReport } from "../../../src/dashboard/node-and-cluster-reports.ts";
import { sampleWith } from "./samples.ts";

describe("quantile", () => {
  test("spreads the calls of a bucket evenly over it", () => {
    expect(quantile([0, 100, 0], [1, 3], 0.5)).toBe(2);
    expect(quantile([50, 50, 0], [1, 3], 0.99)).toBeCloseTo(2.96);
  });

  test("knows of what is above all bounds only that it is", () => {
    expect(quantile([0, 0, 9], [1, 3], 0.5)).toBe(3);
  });

  test("returns undefined for an empty histogram", () => {
    expect(quantile([0, 0, 0], [1, 3], 0.5)).toBeUndefined();
  });
});

describe("Figures", () => {
  test("are of all nodes together, the slowest event loop included", () => {
    const all = sumOfNodes([
      sampleWith({ calls: 300, hits: 30, misses: 0, lateMs: 2, bytes: 5, times: [300, 0] }),
      sampleWith({ calls: 600, hits: 0, misses: 10, lateMs: 9, bytes: 6, times: [0, 600] }),
    ]);

    expect(all.times).toEqual([300, 600]);
    expect(metricsOf(all, [1])).toMatchObject({ callsPerSecond: 300, hitRatio: 0.75, lateMs: 9, bytes: 11 });
  });

  test("are of a longer time when samples follow each other, and memory is that of the last", () => {
    const both = sumOfTime([
      sampleWith({ calls: 30, bytes: 5, clients: 3 }),
      sampleWith({ calls: 90, bytes: 6, clients: 2 }),
    ]);

    expect(both).toMatchObject({ ms: 6_000, calls: 120, bytes: 6, clients: 2 });
    expect(sumOfTime([])).toBeUndefined();
  });
});

test("sumOfNodes counts a client of all nodes once, and each Redis connection that a node reports", () => {
  const samples = [0, 2, 3].map((redisClients) => sampleWith({ clients: 1 + redisClients, redisClients }));

  const received = parseReport(packReport({ ...parseReport('{"id":"n1"}')!, samples }))!;

  expect(sumOfNodes(received.samples).clients).toBe(6);
});
