// Sets CPU affinity. Benchmarks put load generators and nodes on different cores, as if they ran on different
// machines.

import { execFileSync } from "node:child_process";
import { cpus } from "node:os";

/**
 * Restricts this process and its future children to one half of the machine's cores. Returns `false` if the
 * machine has a single core or lacks `taskset`.
 */
export function keepTo(half: "first" | "second"): boolean {
  const count = cpus().length;
  if (count < 2) return false;
  const middle = Math.floor(count / 2);
  const list = half === "first" ? `0-${middle - 1}` : `${middle}-${count - 1}`;
  try {
    execFileSync("taskset", ["--all-tasks", "--cpu-list", "--pid", list, `${process.pid}`], {
      stdio: "ignore",
    });
    return true;
  } catch {
    return false;
  }
}
