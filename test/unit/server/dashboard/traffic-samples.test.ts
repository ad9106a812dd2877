import { describe, expect, test } from "vitest";
import { SAMPLE_MS, SAMPLES_MAX } from "../../../../src/dashboard/node-and-cluster-reports.ts";
import { type Readings, Samples } from "../../../../src/server/dashboard/traffic-samples.ts";
import { RequestMetrics } from "../../../../src/server/observability/request-metrics.ts";

const readings = (metrics: RequestMetrics): Readings => ({
  totals: metrics.totals,
  ...{ evictionsTotal: 0, bytes: 1, bytesMax: 2, clients: 3, lateMs: 4 },
});

describe("Samples", () => {
  test("count exactly the calls between two readings", () => {
    const [samples, metrics] = [new Samples(), new RequestMetrics()];
    metrics.observe("get", "ok", 0.2);
    samples.add(0, readings(metrics));
    for (let call = 0; call < 6; call++) metrics.observe("get", "ok", 0.2);
    metrics.observe("write", "ERR_NO_QUORUM", 700);
    metrics.read(true);
    metrics.read(false);

    samples.add(2_000, readings(metrics));

    const [sample] = samples.since(0);
    expect(sample).toMatchObject({ ms: 2_000, calls: 7, errors: 1, hits: 1, misses: 1, clients: 3 });
    expect(sample!.times.reduce((sum, count) => sum + count, 0)).toBe(7);
    expect(samples.traffic).toMatchObject({ callsPerSecond: 3.5, hitRatio: 0.5 });
    expect(samples.traffic.p99Ms).toBeGreaterThan(500);
  });

  test("exclude waits for locks and loads from the latencies", () => {
    const [samples, metrics] = [new Samples(), new RequestMetrics()];
    samples.add(0, readings(metrics));
    metrics.observe("get", "ok", 0.2);
    for (const kind of ["await", "claim"] as const) metrics.observe(kind, "ok", 400);

    samples.add(1_000, readings(metrics));

    expect(samples.traffic.callsPerSecond).toBe(3);
    expect(samples.traffic.p99Ms).toBeLessThan(1);
  });

  test("are due at multiples of the sample interval", () => {
    const [samples, metrics] = [new Samples(), new RequestMetrics()];
    expect(samples.isDue(SAMPLE_MS - 1)).toBe(true);
    samples.add(SAMPLE_MS - 1, readings(metrics));

    expect([samples.isDue(SAMPLE_MS), samples.isDue(SAMPLE_MS - 0.5)]).toEqual([true, false]);
  });

  test("are dropped, oldest first, beyond SAMPLES_MAX", () => {
    const [samples, metrics] = [new Samples(), new RequestMetrics()];
    for (let step = 0; step < 2 * SAMPLES_MAX; step++) samples.add(step * SAMPLE_MS, readings(metrics));

    expect(samples.since(0)).toHaveLength(SAMPLES_MAX);
    expect(samples.since((2 * SAMPLES_MAX - 3) * SAMPLE_MS)).toHaveLength(2);
  });

  test("omit the hit ratio and latencies when the node had no calls", () => {
    expect(new Samples().traffic).toEqual({ callsPerSecond: 0 });
  });
});
