// Asks `ringhold plan` for its estimate of a workload, to print it beside the measured cost.

import { execFileSync } from "node:child_process";
import { shareOf } from "../../src/benchmarks/load/mix.ts";
import { commandOf } from "./run-workload.ts";
import type { Workload } from "./workloads.ts";

/** Returns the nodes' CPU time per call that the checkout's `ringhold plan` assumes. */
export function plannedMicros({ valueBytes, operation }: Workload, checkout: string): number {
  const args = [commandOf(checkout), "plan", "--keys", "1", "--value", `${valueBytes}b`, "--json"];
  const { readMicros, writeMicros }: Record<"readMicros" | "writeMicros", number> = JSON.parse(
    execFileSync(process.execPath, args, { encoding: "utf8" }),
  ).costs;
  const reads = shareOf(operation, "get");
  return reads * readMicros + (1 - reads) * writeMicros;
}
