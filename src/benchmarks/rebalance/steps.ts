// The steps of the rebalance benchmark. Those that a cluster would not get through are refused before any
// node starts.

import { formatBytes } from "../../base/text/units.ts";
import { PINNED_SHARE_MAX } from "../../core/store/store.ts";
import { NODES_MAX } from "../../local/cluster-layout.ts";
import type { Step, SubjectOptions } from "./system-under-test.ts";

/** An upper bound on what a pinned entry of the benchmark takes beside its value. */
const ENTRY_EXTRA_BYTES = 96;

/** @throws {Error} unless the text is a step */
export function parseStep(text: string): Step {
  const step = text.trim().toLowerCase();
  if (/^(?:(?:add|remove)(?::[1-9]\d*)?|replace|kill|restart)$/.test(step)) return step as Step;
  throw new Error(
    `--steps must list add, add:N, remove, remove:N, replace, kill or restart, received "${text}"`,
  );
}

/** How many nodes the step adds to a cluster of that size, and how many of those that it had go. */
export function changeOf(step: Step, nodes: number): { readonly added: number; readonly gone: number } {
  if (step === "replace") return { added: nodes, gone: nodes };
  const [kind, count = "1"] = step.split(":");
  return {
    added: kind === "add" ? Number(count) : 0,
    gone: kind === "remove" || kind === "kill" ? Number(count) : 0,
  };
}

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
    const { added, gone } = changeOf(step, nodes);
    if (nodes + added > NODES_MAX)
      throw new Error(`--steps would run more than ${NODES_MAX} nodes at ${step}`);
    if (nodes + added <= (step === "restart" ? 1 : gone))
      throw new Error(`--steps would leave no running node at ${step}: raise --nodes`);
    nodes += added - gone;
    nodesMin = Math.min(nodesMin, nodes);
  }
  const neededBytes =
    (keys * (valueBytes + ENTRY_EXTRA_BYTES) * Math.min(1, copies / nodesMin)) / PINNED_SHARE_MAX;
  if (neededBytes > fullBytes)
    throw new Error(
      `--full must be over ${formatBytes(neededBytes)} to pin ${keys} keys: raise it, or lower --keys`,
    );
}
