// Refuses settings of the rebalance benchmark that a cluster would not get through, before any node starts.

import { formatBytes } from "../../base/text/units.ts";
import { PINNED_SHARE_MAX } from "../../core/store/store.ts";
import type { Step, SubjectOptions } from "./system-under-test.ts";

/** An upper bound on what a pinned entry of the benchmark takes beside its value. */
const ENTRY_EXTRA_BYTES = 96;

/** @throws {Error} naming the option to change */
export function checkSteps(
  options: Omit<SubjectOptions, "callTimeoutMs"> & { readonly steps: readonly Step[] },
): void {
  const { steps, keys, valueBytes, copies, fullBytes = Number.POSITIVE_INFINITY } = options;
  let { nodes } = options;
  let nodesMin = nodes;
  let kills = 0;
  for (const step of steps) {
    // `membership/member-eviction-guard.ts`, rule 5.
    if (step === "kill" && ++kills > 1 && 3 * kills > nodes)
      throw new Error(
        `--steps has too many kills for --nodes ${options.nodes}: a cluster removes at most a third of its nodes in ten minutes`,
      );
    if (step !== "add" && nodes === 1) throw new Error(`--steps would ${step} the only node: raise --nodes`);
    if (step !== "restart") nodes += step === "add" ? 1 : -1;
    nodesMin = Math.min(nodesMin, nodes);
  }
  const neededBytes =
    (keys * (valueBytes + ENTRY_EXTRA_BYTES) * Math.min(1, copies / nodesMin)) / PINNED_SHARE_MAX;
  if (neededBytes > fullBytes)
    throw new Error(
      `--full must be over ${formatBytes(neededBytes)} to pin ${keys} keys: raise it, or lower --keys`,
    );
}
