import { expect, test } from "vitest";
import { usableCores } from "../../../../src/cli/process/usable-cores.ts";

const VERSION_2 = { "/proc/self/cgroup": "0::/pod/app\n" };
const VERSION_1 = {
  "/proc/self/cgroup": "5:cpuset:/other\n4:cpu,cpuacct:/app\n",
  "/sys/fs/cgroup/cpu/app/cpu.cfs_period_us": "100000\n",
};

test.each<[string, Record<string, string>, number]>([
  ["no cgroup", {}, 8],
  ["no quota", { ...VERSION_2, "/sys/fs/cgroup/pod/app/cpu.max": "max 100000\n" }, 8],
  ["a parent's quota of 2.5", { ...VERSION_2, "/sys/fs/cgroup/pod/cpu.max": "250000 100000\n" }, 2],
  ["a quarter of a core", { ...VERSION_2, "/sys/fs/cgroup/cpu.max": "25000 100000\n" }, 1],
  ["a cgroup v1 quota", { ...VERSION_1, "/sys/fs/cgroup/cpu/app/cpu.cfs_quota_us": "300000\n" }, 3],
  ["no cgroup v1 quota", { ...VERSION_1, "/sys/fs/cgroup/cpu/app/cpu.cfs_quota_us": "-1\n" }, 8],
])("usableCores counts eight visible cores with %s", (_, files, cores) => {
  expect(usableCores((path) => files[path] ?? "", 8)).toBe(cores);
});
