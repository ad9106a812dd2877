// Tests how a node reads the system's memory limits from its files, and how it stays within them.

import { describe, expect, test } from "vitest";
import type { NodeLogger } from "../../../../src/server/observability/logger.ts";
import { entryAllocator, warnIfMemoryLimitLow } from "../../../../src/server/resources/entry-allocator.ts";
import {
  type MemoryLimit,
  memoryLimits,
  tightestLimit,
} from "../../../../src/server/resources/memory-limits.ts";

const MIB = 2 ** 20;

const HOST = {
  "/proc/meminfo":
    "MemTotal:        8000 kB\nMemFree:  10 kB\nMemAvailable:    6000 kB\nCommitLimit:     4000 kB\nCommitted_AS:    3500 kB\n",
  "/proc/sys/vm/overcommit_memory": "0\n",
  "/proc/self/limits":
    "Limit                     Soft Limit           Hard Limit           Units     \n" +
    "Max data size             unlimited            unlimited            bytes     \n" +
    "Max address space         unlimited            unlimited            bytes     \n",
  "/proc/self/status": "Name:\tnode\nVmSize:\t  700 kB\nVmData:\t  300 kB\n",
};

function limitsOn(files: Readonly<Record<string, string>>): readonly MemoryLimit[] {
  const all: Readonly<Record<string, string>> = { ...HOST, ...files };
  return memoryLimits((path) => all[path] ?? "");
}

const MACHINE = { of: "machine", bytes: 8_192_000, usedBytes: 2_048_000 };

describe("memoryLimits", () => {
  test("returns the machine's memory when there is no other limit, and nothing without /proc", () => {
    expect(limitsOn({})).toEqual([MACHINE]);
    expect(memoryLimits(() => "")).toEqual([]);
  });

  test.each([
    [
      "version 2, in a container that sees itself as the top",
      {
        "/proc/self/cgroup": "0::/\n",
        "/sys/fs/cgroup/memory.max": "1000000\n",
        "/sys/fs/cgroup/memory.current": "700000\n",
        "/sys/fs/cgroup/memory.stat": "anon 400000\nfile 300000\ninactive_file 200000\nactive_file 50000\n",
      },
    ],
    [
      "version 2, of a service, by the group above it",
      {
        "/proc/self/cgroup": "0::/system.slice/ringhold.service\n",
        "/sys/fs/cgroup/system.slice/ringhold.service/memory.max": "max\n",
        "/sys/fs/cgroup/system.slice/memory.max": "1000000\n",
        "/sys/fs/cgroup/system.slice/memory.current": "450000\n",
      },
    ],
    [
      "version 1, in a container that is told its path outside",
      {
        "/proc/self/cgroup": "12:cpu,cpuacct:/docker/ab\n4:memory:/docker/ab\n0::/\n",
        "/sys/fs/cgroup/memory/memory.limit_in_bytes": "1000000\n",
        "/sys/fs/cgroup/memory/memory.usage_in_bytes": "700000\n",
        "/sys/fs/cgroup/memory/memory.stat":
          "inactive_file 7\ntotal_inactive_file 200000\ntotal_active_file 50000\n",
      },
    ],
  ])("reads control groups of %s", (_name, files) => {
    expect(limitsOn(files)).toEqual([{ of: "container", bytes: 1_000_000, usedBytes: 450_000 }, MACHINE]);
  });

  test("treats the maximum value of cgroup v1 as unlimited", () => {
    const files = {
      "/proc/self/cgroup": "4:memory:/\n",
      "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
    };

    expect(limitsOn(files)).toEqual([MACHINE]);
  });

  test("reads limits of the process and of strict overcommit", () => {
    const files = {
      "/proc/self/limits": HOST["/proc/self/limits"].replace(
        "size             unlimited",
        "size             500000   ",
      ),
      "/proc/sys/vm/overcommit_memory": "2\n",
    };

    const limits = limitsOn(files);

    expect(limits).toEqual([
      { of: "data segment", bytes: 500_000, usedBytes: 307_200 },
      MACHINE,
      { of: "strict overcommit", bytes: 4_096_000, usedBytes: 3_584_000 },
    ]);
    expect(tightestLimit(limits)?.of).toBe("data segment");
  });
});

function recordingLogger() {
  const warnings: object[] = [];
  const logger: NodeLogger = {
    error() {},
    warn: (facts) => void warnings.push(facts),
    info() {},
    debug() {},
  };
  return { logger, warnings };
}

const container = (mib: number, usedMib: number): MemoryLimit[] => [
  { of: "container", bytes: mib * MIB, usedBytes: usedMib * MIB },
];

describe("entryAllocator", () => {
  test("allocates until only the reserve is left, and then warns once", () => {
    const { logger, warnings } = recordingLogger();
    let usedMib = 430;
    const allocate = entryAllocator(
      logger,
      () => 0,
      () => container(512, usedMib),
    );

    expect(allocate(16 * MIB)?.byteLength).toBe(16 * MIB);
    usedMib = 435;
    expect(allocate(16 * MIB)).toBeUndefined();
    expect(allocate(16 * MIB)).toBeUndefined();
    usedMib = 300;
    expect(allocate(16 * MIB)).toBeDefined();

    expect(warnings).toEqual([{ limit: container(512, 435)[0] }]);
  });

  test("returns undefined and warns when allocation fails without a known limit", () => {
    const { logger, warnings } = recordingLogger();

    expect(
      entryAllocator(
        logger,
        () => 0,
        () => [],
      )(2 ** 52),
    ).toBeUndefined();
    expect(warnings).toHaveLength(1);
  });
});

describe("warnIfMemoryLimitLow", () => {
  test.each([
    [256, 512, 0],
    [256, 384, 1],
    [128, 256, 1],
    [32, 256, 0],
  ])("with a budget of %i MiB in a container of %i MiB warns %i times", (budgetMib, limitMib, count) => {
    const { logger, warnings } = recordingLogger();

    warnIfMemoryLimitLow(budgetMib * MIB, logger, () => container(limitMib, 10));

    expect(warnings).toHaveLength(count);
  });
});
