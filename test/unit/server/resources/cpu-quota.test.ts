import { describe, expect, test } from "vitest";
import { cpuQuota, readCpuStatus } from "../../../../src/server/resources/cpu-quota.ts";
import { ThrottleMonitor } from "../../../../src/server/resources/throttle-monitor.ts";

const STAT = "usage_usec 9\nnr_periods 40\nnr_throttled 7\nthrottled_usec 500\n";

describe("cpuQuota", () => {
  test.each<[string, Record<string, string>]>([
    [
      "a cgroup v2 whose parent has the lower quota",
      {
        "/proc/self/cgroup": "0::/pod/app\n",
        "/sys/fs/cgroup/pod/app/cpu.max": "200000 100000\n",
        "/sys/fs/cgroup/pod/cpu.max": "12500 50000\n",
        "/sys/fs/cgroup/pod/cpu.stat": STAT,
      },
    ],
    [
      "a cgroup v1 that is mounted as the root of a container",
      {
        "/proc/self/cgroup": "4:cpu,cpuacct:/docker/abc\n0::/\n",
        "/sys/fs/cgroup/cpu/cpu.cfs_quota_us": "25000\n",
        "/sys/fs/cgroup/cpu/cpu.cfs_period_us": "100000\n",
        "/sys/fs/cgroup/cpu/cpu.stat": STAT,
      },
    ],
  ])("finds the quota and the counters of %s", (_, files) => {
    const read = (path: string) => files[path] ?? "";

    const status = readCpuStatus(cpuQuota(read)!, read);

    expect(status).toEqual({ quotaCores: 0.25, periodsTotal: 40, throttledPeriodsTotal: 7 });
  });

  test("finds none where the quota is unlimited", () => {
    const files: Record<string, string> = {
      "/proc/self/cgroup": "0::/\n",
      "/sys/fs/cgroup/cpu.max": "max 1",
    };

    expect(cpuQuota((path) => files[path] ?? "")).toBeUndefined();
  });
});

describe("ThrottleMonitor", () => {
  /** Simulates CPU throttling in every `every`th period. All periods before the run were throttled. */
  function run({ seconds, every }: { readonly seconds: number; readonly every: number }) {
    const cpu = { quotaCores: 0.25, periodsTotal: 50, throttledPeriodsTotal: 50 };
    const warnings: object[] = [];
    const logger = { error() {}, info() {}, debug() {}, warn: (facts: object) => warnings.push(facts) };
    const monitor = new ThrottleMonitor(() => ({ ...cpu }), logger);
    let reported = 0;
    for (let period = 1; period <= 10 * seconds; period++) {
      cpu.periodsTotal++;
      if (period % every === 0) cpu.throttledPeriodsTotal++;
      if (monitor.sample()) reported++;
      monitor.review(100 * period);
    }
    return { reported, warnings };
  }

  test("reports each pause, and does not warn of occasional ones", () => {
    expect(run({ seconds: 60, every: 20 })).toEqual({ reported: 30, warnings: [] });
  });

  test("warns of frequent pauses once a minute", () => {
    const warning = { quotaCores: 0.25, throttledPercent: 50 };

    expect(run({ seconds: 100, every: 2 }).warnings).toEqual([warning, warning]);
  });
});
